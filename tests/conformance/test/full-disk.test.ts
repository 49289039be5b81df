// A disk of the documented minimum size that our own writes have filled can be emptied, whatever the workload.
// SEEDS=30 runs more seeds, from FIRST_SEED on.

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { canMount, mountSmall, unmount } from '@robustmq/e2e/small-disk';
import { MiB } from '@robustmq/stdx/byte-size';
import { build } from 'esbuild';

const FIRST_SEED = Number(process.env['FIRST_SEED'] ?? 1);
const SEEDS = Array.from({ length: Number(process.env['SEEDS'] ?? 3) }, (_, index) => FIRST_SEED + index);
const DISKS = [
  { storage: 'level', sizeMiB: 250, othersMiB: 140, usableMiB: 180 },
  { storage: 'journal', sizeMiB: 401, othersMiB: 0, usableMiB: 40 },
];

const pathOf = (relative: string) => fileURLToPath(new URL(relative, import.meta.url));
const isMountable = canMount();
if (!isMountable) process.stderr.write('skipped: random workloads on a full disk, because none can be mounted here\n');

(isMountable ? describe : describe.skip)('a full disk', () => {
  let scratch: string;

  beforeAll(async () => {
    scratch = mkdtempSync(join(tmpdir(), 'robustmq-full-'));
    const level = createRequire(pathOf('../../../packages/storage-adapter/package.json')).resolve('level');
    await build({
      entryPoints: [pathOf('../src/full-disk/main.ts')],
      outfile: join(scratch, 'main.mjs'),
      bundle: true,
      platform: 'node',
      format: 'esm',
      target: 'node20.19',
      conditions: ['@robustmq/source'],
      alias: { level },
      external: [level],
      banner: { js: "const require = process.getBuiltinModule('module').createRequire(import.meta.url);" },
      logLevel: 'error',
    });
  }, 60_000);
  afterAll(() => rmSync(scratch, { recursive: true, force: true }));

  describe.each(DISKS)('with $storage', ({ storage, sizeMiB, othersMiB, usableMiB }) => {
    it.each(SEEDS)(
      'is emptied without a loss, and accepts appends again (seed %i)',
      async (seed) => {
        const disk = join(scratch, `${storage}-${seed}`);
        mkdirSync(disk);
        mountSmall(disk, sizeMiB);
        using _mounted = { [Symbol.dispose]: () => unmount(disk) };
        // LevelDB rewrites its data many times, so other files take a part of the disk in most seeds.
        const takenMiB = seed % 5 === 0 ? 0 : othersMiB;
        writeFileSync(join(disk, 'other-files'), Buffer.alloc(takenMiB * MiB));
        const options = { storage, seed, directory: join(disk, 'data'), ledgerFile: `${disk}.ledger` };
        let log = '';
        for (let isKilled = true; isKilled; ) {
          const child = spawn(process.execPath, [join(scratch, 'main.mjs'), JSON.stringify(options)], {
            timeout: 150_000,
          });
          child.stderr.on('data', (chunk) => {
            log = `${log}${chunk}`.slice(-4000);
          });
          const [code, signal] = await once(child, 'close');
          isKilled = signal === 'SIGKILL';
          if (!isKilled && code !== 0) throw new Error(`the workload ended with ${code ?? signal}:\n${log}`);
        }
        const filled = readFileSync(options.ledgerFile, 'utf8')
          .match(/(?<=^filled )\d+/gm)
          ?.at(-1);
        expect(Number(filled) / MiB).toBeGreaterThan(usableMiB - takenMiB);
      },
      300_000,
    );
  });
});
