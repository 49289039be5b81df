import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, jest } from '@jest/globals';
import { LevelShardStorage, MemoryShardStorage } from './index.js';

const logger = { warn: jest.fn(), error: jest.fn() };
let directory: string;
let storage: LevelShardStorage;
const append = (...payloads: string[]) =>
  storage.append(
    's',
    payloads.map((payload) => ({ payload })),
  );
const fail = (): never => {
  throw new Error('a bug');
};

beforeEach(async () => {
  jest.clearAllMocks();
  directory = await mkdtemp(join(tmpdir(), 'mistakes-'));
  storage = await LevelShardStorage.open({ directory, logger });
  await storage.createShard('s');
});

afterEach(async () => {
  await storage.close();
  await rm(directory, { recursive: true });
});

it('warns once about each unknown option', async () => {
  for (const name of ['a', 'b']) await storage.createShard(name, Object({ retention: 1 }));
  await storage.read('s', Object({ limit: 1 }));
  new MemoryShardStorage(Object({ logger, directory }));
  expect(logger.warn.mock.calls.flat()).toEqual([
    'createShard() has no option retention, so it has no effect: did you mean retentionMs?',
    'read() has no option limit, so it has no effect: there are from, maxRecords, maxBytes',
    expect.stringContaining('MemoryShardStorage has no option directory'),
  ]);
});

it('settles appends and calls the other listeners if a listener throws', async () => {
  const ends: number[] = [];
  storage.onEnd('s', fail);
  storage.onEnd('s', async () => fail());
  storage.watch('s', { onEnd: fail, onPage: fail, demand: fail });
  storage.observeAppends(fail);
  storage.onEnd('s', (end) => ends.push(end));
  const failed = new Promise((onError) => storage.follow('s', 0, { onRecords: fail, onError }));
  await append('a');
  await append('b');
  expect(ends).toEqual([1, 2]);
  expect(logger.error).toHaveBeenCalledTimes(4);
  expect(await failed).toMatchObject({ code: 'FAILED', cause: { message: 'a bug' } });
});

it('accepts deleteShard as a callback of map()', async () => {
  await Promise.all(['s'].map(storage.deleteShard.bind(storage)));
  expect(await storage.listShards()).toEqual([]);
});

it("runs the README's worker through trimming and close()", async () => {
  const readme = await readFile(new URL('../README.md', import.meta.url), 'utf8');
  const source = /```ts\n(const committed.*?)```/s.exec(readme)?.[1]?.replaceAll(': number', '');
  const worker = new Function('storage, shard, handle, console, signal', `return (async () => { ${source} })()`);
  await append('a', 'b', 'c');
  await storage.commitOffsets('workers', [{ shard: 's', offset: 9 }]);
  await expect(worker(storage, 's', fail, logger)).rejects.toMatchObject({ code: 'OFFSET_OUT_OF_RANGE' });

  await storage.commitOffsets('workers', [{ shard: 's', offset: 1 }]);
  await storage.trim('s', 2);
  const handled: string[] = [];
  const handle = async (payload: Buffer) => {
    if (handled.push(String(payload)) > 1) return await storage.close();
    await append('d', 'e', 'f');
    await storage.trim('s', 5);
  };
  await worker(storage, 's', handle, logger);
  expect(handled).toEqual(['c', 'f']);
  expect(logger.warn.mock.calls.flat()).toEqual(['1 records were deleted unread', '2 records were deleted unread']);
});
