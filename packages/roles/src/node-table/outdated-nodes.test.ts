import { expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { listNodes, type RuntimeError, registerNode } from '@robustmq/node-runtime';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import type { NodeState } from '../node-state/node-state.js';
import { readNodeRows } from './node-table.js';
import { assertNoOutdatedNode, refuseOutdatedNodes } from './outdated-nodes.js';

/** Node 1 is registered with the version. Without a phase, nothing responds at its address. */
async function beside(version: string, phase?: NodeState['phase']) {
  const clock = new ManualClock();
  const meta = createMemoryMeta({ clock });
  const connection = meta.connect();
  const exits: RuntimeError[] = [];
  await registerNode(
    { node: { nodeId: 1, dataDirectoryId: 'a', roles: ['broker'], addresses: { grpc: 'a:1' }, version } },
    { meta: connection, clock, onReplaced: (error) => exits.push(error) },
  );
  const state = { phase, acceptsClients: false, memoryPressure: 'normal', disks: [], unreachablePeers: [] };
  const broker = async () => {
    if (phase === undefined) throw new Error('no connection');
    return { state: '', clients: 0, sessions: 0, unheard: [], runs: false, nodeState: JSON.stringify(state) };
  };
  const passSeconds = async (seconds: number) => {
    for (let steps = 0; steps < 2 * seconds; steps++) {
      await new Promise(setImmediate);
      await clock.advance(500);
    }
  };
  const admit = (self = 2) =>
    assertNoOutdatedNode(
      { self, signal: new AbortController().signal },
      { meta, calls: { broker }, clock, note: () => {} },
    );
  const refuse = async () => refuseOutdatedNodes(await readNodeRows(meta), meta, nullLogger);
  return { meta, exits, admit, refuse, passSeconds, kill: () => connection.close() };
}

it.each(['0.2.0', '0.9.0', '0.14.7'])('refuses a node beside a running node of %s', async (version) => {
  const { admit } = await beside(version, 'standby');
  await expect(admit()).rejects.toMatchObject({ code: 'RELEASE_TOO_OLD', message: expect.stringContaining(version) });
  await expect(admit(1)).resolves.toBeUndefined();
});

it.each(['0.15.0', '0.15.1', '0.100.0', '1.0.0'])('runs beside a node of %s', async (version) => {
  const { admit, refuse, passSeconds, exits } = await beside(version, 'running');
  await admit();
  await refuse();
  await passSeconds(12);
  expect(exits).toEqual([]);
});

it.each([undefined, 'starting', 'stopping'] as const)(
  'admits a node once the registration of a crashed one has expired, if the process at its address is %s',
  async (phase) => {
    const { meta, admit, passSeconds, kill } = await beside('0.14.0', phase);
    await kill();
    const admitted = admit().then(() => listNodes(meta));
    await passSeconds(12);
    expect(await admitted).toEqual([]);
  },
);

it('stops an outdated node, which then holds up no other node and leaves its id free', async () => {
  const { meta, admit, refuse, passSeconds, exits } = await beside('0.14.0', 'running');
  await refuse();
  await admit();
  await passSeconds(5);
  await refuse();
  expect(exits).toMatchObject([{ code: 'NODE_ID_TAKEN', message: expect.stringContaining('Upgrade node 1') }]);
  await passSeconds(7);
  expect(await listNodes(meta)).toEqual([]);
});
