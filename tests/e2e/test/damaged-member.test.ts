// Damages files of one stopped node in a cluster of three. Its data is replicated back from its peers.

import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, expect, it } from '@jest/globals';
import { cleanUp, connect, DASHBOARD, resume } from '../src/clients.js';
import { untilReplicated } from '../src/earlier-server.js';
import { eventually } from '../src/eventually.js';
import { runCommand } from '../src/server-process.js';
import { ServingTogether } from '../src/serving-together.js';

afterEach(cleanUp);

const MESSAGES = Array.from({ length: 60 }, (_, i) => `message ${i}`);
const JOURNAL_WAL = 'journal/wal/0000000001.wal';

let cluster: ServingTogether;

beforeAll(async () => {
  cluster = await ServingTogether.start([1, 2, 3]);
  const dashboard = await connect(cluster.urlOf(1), DASHBOARD);
  await dashboard.subscribeAsync('plant/#', { qos: 1 });
  await dashboard.endAsync();
  const client = await connect(cluster.urlOf(2), {});
  // Intact writes must follow the damage, but a replica outside the quorum gets many appends late and in one write.
  for (const [i, message] of MESSAGES.entries()) {
    // Publishes again while it waits, because node 3 may become a replica only of a later segment.
    await eventually(async () => {
      await client.publishAsync('plant/press', message, { qos: 1 });
      if (i % 10 === 9) expect((await readFile(join(cluster.pathOf(3), JOURNAL_WAL))).includes(message)).toBe(true);
    });
  }
  await client.endAsync();
});

afterAll(() => cluster[Symbol.asyncDispose]());

/** Changes eight bytes in the middle of the written data. */
async function damage(path: string): Promise<void> {
  const bytes = await readFile(path);
  const middle = Math.floor(bytes.findLastIndex((byte) => byte !== 0) / 2);
  for (let i = middle; i < middle + 8; i++) bytes[i] = (bytes[i] ?? 0) ^ 0x55;
  await writeFile(path, bytes);
}

async function repair() {
  const set = Object.entries({ node_id: '3', ...cluster.peers }).flatMap(([key, value]) => [
    '--set',
    `${key}=${value}`,
  ]);
  const { code, stdout, stderr } = await runCommand([
    'repair',
    '--yes',
    '--json',
    '--data-path',
    cluster.pathOf(3),
    ...set,
  ]);
  if (stdout === '') throw new Error(stderr);
  return { code, report: JSON.parse(stdout) };
}

it('restores the journal of a member from its peers', async () => {
  await cluster.end(3, 'SIGKILL');
  await damage(join(cluster.pathOf(3), JOURNAL_WAL));
  await expect(cluster.run(3)).rejects.toThrow(`robust-server repair --data-path ${cluster.pathOf(3)}`);
  const journal = join(cluster.pathOf(3), 'journal');
  const { code, report } = await repair();
  expect({ code, ...report }).toMatchObject({
    code: 0,
    isRepaired: true,
    refilled: [journal],
    lostMessages: [],
    lostChanges: 0,
  });
  await cluster.run(3);
  await untilReplicated(cluster.http.values());
  await cluster.end(1, 'SIGKILL');
  const { until } = await resume(cluster.urlOf(3));
  const found = await until((got) => MESSAGES.every((message) => got.includes(message)));
  expect(new Set(found)).toEqual(new Set(MESSAGES));
}, 600_000);

it('does not repair the Raft votes of a member, and explains what to do', async () => {
  await cluster.end(3, 'SIGKILL');
  await damage(join(cluster.pathOf(3), 'meta/raft-log/0000000001.wal'));
  await expect(cluster.run(3)).rejects.toThrow(`robust-server repair --data-path ${cluster.pathOf(3)}`);
  const { code, report } = await repair();
  expect({ code, ...report }).toMatchObject({
    code: 1,
    isRepaired: false,
    refusal: expect.stringContaining('it is a member of a cluster with node 1, 2'),
  });
}, 600_000);
