import fs from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { systemClock } from '@robustmq/stdx/clock';
import { createPrng, type Prng } from '@robustmq/stdx/prng';
import { nodeDisk } from '@robustmq/wal';
import type { MetaService } from '../meta-service-interface.js';
import { startMeta } from '../start-meta.js';
import { repairMetadata } from './repair-metadata.js';

const OPTIONS = { nodeId: 1, clusterName: 'test', diskReserveBytes: 0 };
/** The number of attempts. */
const TRIES = 12;

let root: string;
/** Logs after a graceful shutdown: one uncompacted and one compacted. */
const used: { directory: string; values: ReadonlyMap<string, string> }[] = [];

beforeAll(async () => {
  root = await fs.mkdtemp(path.join(os.tmpdir(), 'repair-'));
  for (const [large, name] of [
    [0, 'whole'],
    [45, 'cut'],
  ] as const) {
    const directory = path.join(root, name);
    for (let life = 0; life < 2; life++) {
      await using meta = await start(directory);
      for (let i = 0; i < 20; i++) await meta.client.put(`key/${i}`, Buffer.from(`${name} ${life} ${i}`));
      await meta.client.delete({ key: `key/${life}` });
      for (let i = 0; i < large; i++) await meta.client.put(`large/${i % 5}`, Buffer.alloc(60_000, `${i}`));
    }
    await using meta = await start(directory);
    used.push({ directory, values: await valuesOf(meta) });
    if (large > 0) expect(meta.status().firstIndex).toBeGreaterThan(1);
  }
});

afterAll(async () => {
  await fs.rm(root, { recursive: true, force: true });
});

const start = (directory: string): Promise<MetaService> => startMeta({ ...OPTIONS, directory });

async function valuesOf({ client }: MetaService): Promise<ReadonlyMap<string, string>> {
  const { kvs } = await client.range({ prefix: '' });
  return new Map(kvs.map(({ key, value }) => [key, value.toString()]));
}

const DAMAGES = ['eight flipped bytes', 'a file cut short', 'a missing file'] as const;

/** Damages the written part of a file. */
async function damage(file: string, how: (typeof DAMAGES)[number], prng: Prng): Promise<number> {
  const bytes = await fs.readFile(file);
  const written = bytes.findLastIndex((byte) => byte !== 0) + 1;
  const at = prng.between(0, Math.max(0, written - 8));
  if (how === 'a missing file') await fs.rm(file);
  else if (how === 'a file cut short') await fs.truncate(file, at);
  else {
    for (let i = at; i < Math.min(at + 8, bytes.length); i++) bytes[i] = (bytes[i] ?? 0) ^ prng.between(1, 255);
    await fs.writeFile(file, bytes);
  }
  return at;
}

describe('metadata with a damaged file', () => {
  it.each(DAMAGES)('is restored by repair on a single node: %s', async (how) => {
    const prng = createPrng(`damaged metadata: ${how}`);
    for (let i = 0; i < TRIES; i++) {
      const { directory: from, values } = prng.pick(used);
      const directory = path.join(root, `${how} ${i}`);
      await fs.cp(from, directory, { recursive: true, filter: (file) => !/LOCK|ballast|\/LOG/.test(file) });
      const entries = await fs.readdir(directory, { recursive: true, withFileTypes: true });
      const files = entries.filter((entry) => entry.isFile()).map((entry) => path.join(entry.parentPath, entry.name));
      const file = prng.pick(files.sort());
      const place = `${path.relative(root, file)} at ${await damage(file, how, prng)}`;
      const first = await start(directory).then(
        async (meta) => {
          await meta.close();
          return 'went on';
        },
        (error: Error) => error.message,
      );
      const options = { ...OPTIONS, directory, backupSuffix: 'now' };
      const mended = await repairMetadata(options, { disk: nodeDisk(), clock: systemClock, prng });
      await using meta = await start(directory);
      expect({ place, first, mended, values: await valuesOf(meta) }).toEqual({ place, first, mended, values });
    }
  });
});
