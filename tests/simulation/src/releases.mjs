// The built servers that the simulation of whole nodes runs.

import { execFileSync, spawnSync } from 'node:child_process';
import { copyFileSync, existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { previousRelease } from '../../../scripts/distribution/versioning.mjs';
import { bundleApp, bundleClient, bundlePlantedServer } from './bundle.mjs';

const root = fileURLToPath(new URL('../../..', import.meta.url));
const NOT_AVAILABLE = 77;
const { version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));

/**
 * Returns the built server, and the release that users upgrade from. The server is copied to `folder` unless it is
 * there, because a build may replace it during a long run.
 */
export async function builtReleases(folder, { rebuilds }) {
  const bundle = join(folder, 'robust-server.mjs');
  if (!existsSync(bundle)) {
    if (rebuilds)
      execFileSync(process.execPath, [join(root, 'scripts/bootstrap.mjs'), 'build'], { stdio: ['ignore', 2, 2] });
    for (const file of ['bridges.mjs', 'robust-server.mjs'])
      copyFileSync(join(root, 'apps/robust-server/dist', file), join(folder, file));
  }
  const metaOnly = await bundleApp('meta-only', { outfile: join(folder, 'meta-only.mjs'), version });
  const recorded = previousRelease(root);
  const previous = earlier(recorded.commit);
  if (previous === undefined) process.stderr.write('skipped: nodes of the previous release\n');
  return {
    release: { version, isEarlier: false, bundle, metaOnly },
    previous: previous && { ...previous, version: recorded.version },
    client: await bundleClient(folder),
  };
}

export async function plantedRelease(folder) {
  return { version, isEarlier: false, bundle: await bundlePlantedServer({ folder, version }) };
}

export function releaseAt(commit) {
  const release = earlier(commit);
  if (release === undefined) throw new Error(`the server of ${commit} cannot be built`);
  return release;
}

function earlier(commit) {
  const stdio = ['ignore', 'pipe', 'inherit'];
  const built = spawnSync(process.execPath, [join(root, 'tests/e2e/build-earlier.mjs'), commit], { stdio });
  if (built.status === NOT_AVAILABLE) return undefined;
  if (built.status !== 0) throw new Error(`the server of ${commit} was not built`);
  const bundle = join(String(built.stdout).trim(), '../../robust-server.mjs');
  const [version] = /\d+\.\d+\.\d+/.exec(execFileSync(process.execPath, [bundle, '--version'], { encoding: 'utf8' }));
  return { version, isEarlier: true, bundle };
}
