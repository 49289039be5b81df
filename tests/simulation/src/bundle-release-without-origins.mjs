// Bundles the broker and the bridges of 0.15.0 from the history of the clone, for the simulation of sites.

import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';

const COMMIT = '3b887dd8';
const root = fileURLToPath(new URL('../../..', import.meta.url));

const ENTRY = `
  import { startBridges } from '@robustmq/bridges';
  import { TestBroker } from '@robustmq/mqtt-broker/testing';
  import { ManualClock } from '@robustmq/stdx/clock';
  export const releaseWithoutOrigins = { startBridges, TestBroker, ManualClock };`;

/** Returns the plug-in that replaces release-without-origins.ts. `options` are those of the simulation's own bundle. */
export const withReleaseWithoutOrigins = (folder, options) => ({
  name: 'release-without-origins',
  setup(builder) {
    builder.onResolve({ filter: /\/release-without-origins\.js$/ }, async () => {
      const outfile = join(folder, `${COMMIT}.mjs`);
      return existsSync(outfile) || (await bundleTo(outfile, folder, options))
        ? { path: outfile, external: true }
        : undefined;
    });
  },
});

/** Returns whether the clone has the release. Its third-party dependencies are those that are installed. */
async function bundleTo(outfile, folder, options) {
  const sources = mkdtempSync(join(folder, 'sources-'));
  try {
    const archive = join(sources, 'sources.tar');
    if (spawnSync('git', ['archive', `--output=${archive}`, COMMIT, 'packages'], { cwd: root }).status !== 0) {
      process.stderr.write(`skipped: sites of 0.15.0, because this clone has no commit ${COMMIT}\n`);
      return false;
    }
    execFileSync('tar', ['-xf', archive, '-C', sources]);
    const names = readdirSync(join(sources, 'packages'));
    mkdirSync(join(sources, 'node_modules/@robustmq'), { recursive: true });
    for (const name of names)
      symlinkSync(join(sources, 'packages', name), join(sources, 'node_modules/@robustmq', name));
    const nodePaths = names.map((name) => join(root, 'packages', name, 'node_modules'));
    await build({ ...options, stdin: { contents: ENTRY, resolveDir: sources }, outfile, nodePaths, tsconfigRaw: {} });
    return true;
  } finally {
    rmSync(sources, { recursive: true });
  }
}
