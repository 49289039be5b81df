import { beforeEach, describe, expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { markFormerBrokers } from './former-brokers.js';
import { missingRoles } from './missing-roles.js';
import { keyOf, type NodeValues } from './node-keys.js';
import { departedMembers } from './node-rows.js';
import { readNodeRows } from './node-table.js';

const RECORD = {
  source: 'own',
  hasFile: true,
  supplies: ['access rules'],
  storesData: true,
  digests: {},
  retention: {},
  restartRequired: [],
};

let meta: ReturnType<typeof createMemoryMeta>;
const put = (name: keyof NodeValues, node: number, value: object) => meta.put(keyOf(name, node), JSON.stringify(value));
const start = (nodeId: number, ...roles: string[]) =>
  put('registration', nodeId, { nodeId, roles, incarnation: 'a', addresses: {}, version: '1', startedAt: '' });
const join = (...roles: string[]) => put('joined', 1, { directoryId: 'a', address: 'a:1', roles });
const stop = () => meta.delete({ key: keyOf('registration', 1) });
const row = async () => (await readNodeRows(meta))[0];

beforeEach(async () => {
  meta = createMemoryMeta({ clock: new ManualClock() });
  await put('settings', 1, RECORD);
});

describe('the settings of a node', () => {
  it.each([
    ['runs a broker', () => start(1, 'broker')],
    ['has failed as a broker', () => put('expectation', 1, { roles: ['broker'] })],
    ['is a stopped broker', () => join('broker')],
    ['is stopped, with unknown roles', stop],
    ['had other roles at an earlier safe stop', () => put('restart', 1, { roles: ['meta'] })],
    ['has recorded them since it had other roles', () => join('meta').then(() => put('settings', 1, RECORD))],
  ])('count if it %s', async (_, arrange: () => Promise<unknown>) => {
    await arrange();
    expect((await row())?.settings).toEqual(RECORD);
  });

  it.each([
    ['runs', () => start(1, 'meta')],
    ['has failed', () => put('expectation', 1, { roles: ['meta'] })],
    ['is stopped', () => join('meta')],
  ])('do not count if it %s without the broker role', async (_, arrange) => {
    await arrange();
    expect(await row()).toMatchObject({ settings: undefined, formerSettings: RECORD });
  });

  it('stay out of effect while its roles are unknown, until it is a broker again', async () => {
    await start(1, 'meta');
    await markFormerBrokers(meta, await readNodeRows(meta));
    await stop();
    expect(await row()).toMatchObject({ settings: undefined, formerSettings: RECORD });
    await start(1, 'broker');
    expect((await row())?.settings).toMatchObject(RECORD);
  });

  it('are not marked from an outdated row', async () => {
    await start(1, 'meta');
    const outdated = await readNodeRows(meta);
    await start(1, 'broker');
    await markFormerBrokers(meta, outdated);
    await stop();
    expect((await row())?.settings).toEqual(RECORD);
  });
});

it.each([
  [{ source: 'inherited', hasFile: false }, true],
  [{ source: 'own', hasFile: false }, true],
  [{ source: 'own', hasFile: true }, undefined],
  [{ source: 'stored', hasFile: false }, undefined],
])('beside a broker with %j, the bridges of a former broker count: %s', async (other, counts) => {
  await meta.put(keyOf('bridges', 1), 'erp');
  await put('settings', 2, { ...RECORD, ...other });
  expect((await row())?.bridges?.has('erp')).toBe(true);
  await start(1, 'meta');
  expect((await row())?.bridges?.has('erp')).toBe(counts);
});

it('only `nodes delete` gives up the disk of a removed member', async () => {
  const departed = async () => departedMembers(await readNodeRows(meta), [1, 2, 3, 4, 5]);
  for (const node of [1, 2, 3, 4, 5, 6]) await put('isInJournal', node, node > 3 ? { mode: 'drains' } : {});
  await start(1, 'meta', 'journal');
  await meta.put(keyOf('formerVoter', 2), '{}'); // from 0.15.0
  expect(await departed()).toEqual([]);
  await put('decommission', 2, { removed: true });
  for (const node of [3, 4, 6]) await put('decommission', node, {}); // node 3 has returned to service
  expect(await departed()).toEqual([2, 4]);
});

it('a role is missing only on a running node on which the cluster counts for it', async () => {
  await Promise.all([start(1, 'journal'), start(2, 'meta'), start(3, 'meta'), start(5, 'broker')]);
  for (const node of [1, 2, 3, 4]) await put('isInJournal', node, node === 3 ? { mode: 'drains' } : {});
  expect(missingRoles(await readNodeRows(meta), [1, 2, 3, 4])).toEqual([
    { node: 1, role: 'meta' },
    { node: 2, role: 'journal' },
  ]);
});
