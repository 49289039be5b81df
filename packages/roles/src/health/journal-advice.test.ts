import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { MemoryShardStorage, type ShardId, StorageError } from '@robustmq/storage-adapter';
import type { NodeRow } from '../node-table/node-rows.js';
import { ClusterHealth } from './cluster-health.js';
import { journalStartupAdvice } from './journal-advice.js';
import { checkJournal } from './journal-health.js';
import { StorageHealth } from './storage-health.js';

class UnavailableStorage extends MemoryShardStorage {
  protected override _append(): Promise<never> {
    return Promise.reject(new StorageError('UNAVAILABLE', 'its journal node does not respond'));
  }
}

const journalNode = (id: number, state: NodeRow['state']) =>
  ({
    id,
    state,
    journalMode: 'serves',
    entries: {},
    ...(state === 'active' && { registration: { roles: ['journal'] }, expectation: { underReplicated: 2 } }),
  }) as unknown as NodeRow;

/** Returns what each check says about a journal that does not respond. */
async function reportsOf(rows: readonly NodeRow[]) {
  const clock = new ManualClock();
  const storage = new UnavailableStorage({ clock });
  const writes = new StorageHealth('journal', storage, clock, () => rows);
  await storage.append('a' as ShardId, [{ payload: Buffer.from('x') }]).catch(() => {});
  const cluster = new ClusterHealth({ clock, log: { info: () => {}, warn: () => {} }, members: () => undefined });
  cluster.update(rows);
  await clock.advanceAndSettle(10_000);
  cluster.update(rows);
  const disks = [{ directory: '/a', status: { kind: 'writable' }, shards: 1 }] as never;
  const checks = [
    writes.checkWrites(),
    cluster.check(),
    checkJournal({ disks, lostRanges: 0, waitingShards: 6 }, rows),
  ];
  return [...checks.map((check) => (check.ok ? check.detail : check.reason)), journalStartupAdvice(rows, 3)];
}

it('does not advise starting journal nodes while all of them run', async () => {
  const stoppedBroker = { id: 4, state: 'stopped', entries: {} } as NodeRow;
  for (const report of await reportsOf([...[1, 2, 3].map((id) => journalNode(id, 'active')), stoppedBroker])) {
    expect(report).toMatch(/Check the CPU load/);
    expect(report).not.toMatch(/start/i);
  }
});

it('advises starting a journal node that is offline', async () => {
  const rows = [journalNode(1, 'active'), journalNode(2, 'active'), journalNode(3, 'stopped')];
  for (const report of await reportsOf(rows)) expect(report).toMatch(/start the .*offline/i);
});

it('advises a starting broker to add journal nodes until a majority runs', () => {
  expect(journalStartupAdvice([journalNode(1, 'active')], 3)).toMatch(/^Start more nodes/);
});
