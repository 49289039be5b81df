import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { repairMetadata } from '@robustmq/meta-raft';
import { checkedLabelOf, labelledPayload } from '@robustmq/stdx/internal/payloads';
import { until } from '@robustmq/stdx/internal/waits';
import { nullLogger } from '@robustmq/stdx/logger';
import { createPrng } from '@robustmq/stdx/prng';
import { LevelShardStorage } from '@robustmq/storage-adapter';
import { type Broker, createBroker } from '../../src/index.js';

const JOBS = Array.from({ length: 200 }, (_, index) => `job-${index}`);
const LEVEL_FILE = /(CURRENT|MANIFEST-\d+|\d+\.log|\d+\.ldb)$/;
let root: string;
let directory: string;

const start = (at = directory) => createBroker({ directory: at, logger: nullLogger });
const publish = (broker: Broker, label: string) =>
  broker.publish({ topicName: 'orders/new', payload: labelledPayload(label, 200), qos: 1 });

/** Both databases get a table and a log. */
beforeAll(async () => {
  root = fs.mkdtempSync(join(tmpdir(), 'damaged-'));
  directory = join(root, 'copy');
  for (const jobs of [JOBS.slice(0, 100), JOBS.slice(100)]) {
    const broker = await start(join(root, 'original'));
    if (jobs[0] === JOBS[0]) await (await broker.work('billing', 'orders/#', () => {})).close();
    for (const label of jobs) await publish(broker, label);
    await broker.close();
  }
});
afterAll(() => fs.rmSync(root, { recursive: true }));

/** Changes one byte of one of LevelDB's files, in a new copy of the directory. */
function damage(seed: number): string {
  fs.rmSync(directory, { recursive: true, force: true });
  fs.cpSync(join(root, 'original'), directory, { recursive: true });
  const names = fs
    .readdirSync(directory, { recursive: true, encoding: 'utf8' })
    .filter(
      (name) => LEVEL_FILE.test(name) && !name.includes('raft-log') && fs.statSync(join(directory, name)).size > 0,
    )
    .sort();
  expect(names).toHaveLength(8);
  const prng = createPrng(seed);
  const name = names[seed % names.length] ?? '';
  const bytes = fs.readFileSync(join(directory, name));
  const at = prng.between(0, bytes.length - 1);
  bytes.writeUInt8(bytes.readUInt8(at) ^ prng.between(1, 255), at);
  fs.writeFileSync(join(directory, name), bytes);
  return `seed ${seed}, byte ${at} of ${name}`;
}

/** Returns the jobs that were waiting, shows that a new one arrives, and closes the broker. */
async function drain(broker: Broker): Promise<string[]> {
  const payloads: Buffer[] = [];
  const last = Buffer.from(labelledPayload('last', 200));
  try {
    await broker.work('billing', 'orders/#', ({ payload }) => void payloads.push(Buffer.from(payload)));
    await publish(broker, 'last');
    await until(() => payloads.some((payload) => payload.equals(last)));
  } finally {
    await broker.close();
  }
  return payloads.filter((payload) => !payload.equals(last)).map((payload) => checkedLabelOf(payload));
}

it('delivers the right jobs or refuses to start, after one byte of a closed directory has changed', async () => {
  for (let seed = 0; seed < 200; seed++) {
    const change = damage(seed);
    const broker = await start().catch((error: unknown) => {
      expect([change, error]).toMatchObject([change, { code: expect.stringMatching(/^(FAILED|DAMAGED)$/) }]);
    });
    if (broker) expect([change, await drain(broker)]).toEqual([change, JOBS]);
  }
}, 300_000);

it('continues with what is intact after the step that the error names', async () => {
  const steps = new Set<string>();
  for (let seed = 0; seed < 40; seed++) {
    const change = damage(seed);
    let lostMax = 0;
    const broker = await start().catch(async ({ message }: Error) => {
      const [, repair] = /call repairMetadata\((\{.*\})\) from robustmq\/meta-raft/.exec(message) ?? [];
      const [, quoted = ''] = /LevelShardStorage\.salvage\(\{ directory: (".*"), target \}\)/.exec(message) ?? [];
      steps.add(repair ? 'repair' : 'salvage');
      if (repair) expect(await repairMetadata(JSON.parse(repair))).toMatchObject({ refusal: undefined });
      else {
        const messages: string = JSON.parse(quoted);
        const target = join(root, 'salvaged');
        const { damagedBytes, lostShards } = await LevelShardStorage.salvage({ directory: messages, target });
        fs.rmSync(messages, { recursive: true });
        fs.renameSync(target, messages);
        // A block of a table has about 4 KiB.
        lostMax = lostShards > 0 || damagedBytes > 4500 ? JOBS.length : Math.min(damagedBytes, 21);
      }
      return await start();
    });
    const jobs = await drain(broker);
    expect([change, jobs]).toEqual([change, JOBS.filter((label) => jobs.includes(label))]);
    expect([change, JOBS.length - jobs.length <= lostMax]).toEqual([change, true]);
  }
  expect([...steps].sort()).toEqual(['repair', 'salvage']);
}, 300_000);

it('delivers the intact jobs of a queue whose position is lost, and none to a new queue', async () => {
  fs.rmSync(directory, { recursive: true, force: true });
  fs.cpSync(join(root, 'original'), directory, { recursive: true });
  const messages = join(directory, 'messages');
  const table = join(messages, fs.readdirSync(messages).find((name) => name.endsWith('.ldb')) ?? '');
  fs.writeFileSync(table, fs.readFileSync(table).fill(0, 0, 16)); // the first block has the positions
  const target = join(root, 'salvaged');
  await LevelShardStorage.salvage({ directory: messages, target });
  fs.rmSync(messages, { recursive: true });
  fs.renameSync(target, messages);
  const broker = await createBroker({
    directory,
    logger: nullLogger,
    engine: { queues: { audit: { filter: 'orders/#' } } },
  });
  const audited: string[] = [];
  await broker.work('audit', 'orders/#', ({ payload }) => void audited.push(checkedLabelOf(Buffer.from(payload))));
  await publish(broker, 'new');
  await until(() => audited.includes('new'));
  expect([audited[0], (await drain(broker)).slice(-181)]).toEqual(['new', [...JOBS.slice(-180), 'new']]);
});
