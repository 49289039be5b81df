// Tests what the repair of a stopped node keeps, discards and rejects. Logs and states are written directly.

import fs from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { createPrng } from '@robustmq/stdx/prng';
import { nodeDisk } from '@robustmq/wal';
import { NO_MEMBERSHIP } from '../src/core/membership.js';
import { encodeMembershipChange } from '../src/core/membership-codec.js';
import type { Entry } from '../src/core/types.js';
import { GROUP_IDS } from '../src/driver/group-id.js';
import type { LogWrite } from '../src/driver/log-store-interface.js';
import { IdentityFile } from '../src/driver/node-identity.js';
import { repairMetadata } from '../src/repair/repair-metadata.js';
import { repairQuorum } from '../src/repair/repair-quorum.js';
import { openLevelDatabase } from '../src/storage/level-database.js';
import { MetaStateMachine } from '../src/storage/persistent-state-machine.js';
import { RaftLogStore } from '../src/storage/raft-log-store.js';

const deps = { disk: nodeDisk(), clock: new ManualClock(), prng: createPrng('offline repair') };
const group = GROUP_IDS.metadata;

let directory: string;
beforeEach(async () => {
  directory = await fs.mkdtemp(join(tmpdir(), 'offline-repair-'));
});
afterEach(() => fs.rm(directory, { recursive: true }));

const options = () => ({ nodeId: 1, clusterName: 'test', directory });
const openLog = () => RaftLogStore.open({ directory: join(directory, 'raft-log') }, deps);
const entry = (index: number, term: number): Entry => ({
  index,
  term,
  kind: 'command',
  payload: Buffer.from(`entry ${index} of term ${term}`),
});

/** Creates a node that has committed and applied only the first entry, with one log write for each of `writes`. */
async function stoppedNode(voters: readonly number[], writes: readonly Partial<LogWrite>[]): Promise<void> {
  const identity = await IdentityFile.open(deps.disk, { directory, cluster: 'test', node: 1, prng: deps.prng });
  await identity.change(() => ({ clusterId: '1', begun: true }));
  const payload = encodeMembershipChange({ kind: 'initial', voters });
  const first: Entry = { index: 1, term: 1, kind: 'membership', payload };
  const state = await MetaStateMachine.open(await openLevelDatabase(join(directory, 'state')), deps.clock);
  await state.apply({ entries: [first], membership: { ...NO_MEMBERSHIP, voters } });
  await state.flush();
  await state.close();
  const log = await openLog();
  const hardState = { term: 2, votedFor: undefined, commitIndex: 1 };
  for (const write of [{ entries: [first], hardState }, ...writes]) {
    await new Promise<void>((resolve, reject) => {
      const part = { group, reset: undefined, entries: [], hardState: undefined, ...write };
      log.write([part], (error) => (error ? reject(error) : resolve()));
    });
  }
  await log.close();
}

/** Flips a bit in the log at this text. */
async function damage(text: string): Promise<void> {
  const path = join(directory, 'raft-log', '0000000001.wal');
  const bytes = await fs.readFile(path);
  const at = bytes.indexOf(text);
  bytes.writeUInt8(bytes.readUInt8(at) ^ 1, at);
  await fs.writeFile(path, bytes);
}

/** `index/term` of each entry in the log. */
async function positions(): Promise<readonly string[] | undefined> {
  const log = await openLog();
  const recovered = log.takeRecovered(group);
  await log.close();
  return recovered?.entries.map(({ index, term }) => `${index}/${term}`);
}

const THREE_WRITES = [2, 3, 4].map((index) => ({ entries: [entry(index, 1)] }));

it('The repair of a lost quorum keeps entries that the survivor does not know to be committed', async () => {
  await stoppedNode([1, 2, 3], THREE_WRITES);
  await repairQuorum(options(), deps);
  expect(await positions()).toEqual(['1/1', '2/1', '3/1', '4/1', '5/3']);
});

describe('The repair of damaged metadata', () => {
  it('keeps the entries up to the damage, and counts the rest as lost', async () => {
    await stoppedNode([1], THREE_WRITES);
    await damage('entry 3');
    expect(await repairMetadata({ ...options(), backupSuffix: 'now' }, deps)).toMatchObject({
      refusal: undefined,
      lostChanges: 2,
    });
    expect(await positions()).toEqual(['2/1']);
  });

  it('does not resurrect entries that a later leader overwrote', async () => {
    await stoppedNode([1], [...THREE_WRITES, { entries: [entry(2, 2)] }, { entries: [entry(3, 2)] }]);
    await fs.writeFile(join(directory, 'raft-log', 'checkpoint'), 'damaged');
    expect(await repairMetadata({ ...options(), backupSuffix: 'now' }, deps)).toMatchObject({
      refusal: undefined,
      lostChanges: 0,
    });
    expect(await positions()).toEqual(['2/2', '3/2']);
  });

  it('rejects a cluster member, which may have acknowledged the lost entries', async () => {
    await stoppedNode([1, 2, 3], THREE_WRITES);
    await damage('entry 3');
    expect((await repairMetadata({ ...options(), backupSuffix: 'now' }, deps)).refusal).toContain(
      'member of a cluster with node 2, 3',
    );
    await expect(openLog()).rejects.toMatchObject({ code: 'DAMAGED' });
  });

  it('rejects a damaged log whose state is missing', async () => {
    await stoppedNode([1, 2, 3], THREE_WRITES);
    await damage('entry 3');
    await fs.rm(join(directory, 'state'), { recursive: true });
    expect((await repairMetadata({ ...options(), backupSuffix: 'now' }, deps)).refusal).toBe(
      'both the log and the state are damaged',
    );
    await expect(openLog()).rejects.toMatchObject({ code: 'DAMAGED' });
  });

  it('rejects a state that the compacted log cannot rebuild', async () => {
    await stoppedNode([1], [{ reset: { index: 9, term: 2 }, entries: [entry(10, 2)] }]);
    expect((await repairMetadata({ ...options(), backupSuffix: 'now' }, deps)).refusal).toContain(
      'the log does not go back far enough',
    );
  });
});

describe('a missing log', () => {
  const withoutLog = async (voters: readonly number[]) => {
    await stoppedNode(voters, []);
    await fs.rm(join(directory, 'raft-log'), { recursive: true });
    return await repairMetadata({ ...options(), backupSuffix: 'now' }, deps);
  };

  it('is rebuilt from the state of a single node, which may lack its last changes', async () => {
    expect(await withoutLog([1])).toMatchObject({ refusal: undefined, mayLackChanges: true });
    const log = await openLog();
    expect(log.takeRecovered(group)).toMatchObject({ base: { index: 1, term: 1 }, entries: [] });
    await log.close();
  });

  it('is not rebuilt on a cluster member', async () => {
    expect((await withoutLog([1, 2, 3])).refusal).toContain('is a member of a cluster');
  });
});
