// A fault on one node, whose cause both sides must name, and processes that do not belong to the cluster.

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { assert } from '@robustmq/stdx/assert';
import { ALL_ROLES, GRPC_PORT, IDENTICAL, type Layout, SPLIT } from '../cluster.js';
import type { ClusterNode, Settings } from '../cluster-node.js';
import type { FaultName } from '../faults.js';
import { heal } from '../healing.js';
import { type Parts, type Scenario, type Stage, WAIT_MS_MAX } from './stage.js';

interface Symptoms {
  /** What the node and each of its peers log during the fault, and what the node logs afterwards. */
  readonly own: RegExp;
  readonly ofPeers: RegExp;
  readonly recovered?: RegExp;
}

async function expectSymptoms(stage: Stage, parts: Parts, fault: FaultName, symptoms: Symptoms): Promise<void> {
  const { cluster, nemesis } = parts;
  const node = cluster.node(3);
  const logged = [
    stage.logs([node], symptoms.own),
    ...cluster.othersThan(node).map((peer) => stage.logs([peer], symptoms.ofPeers)),
  ];
  await nemesis.inject(fault, node, 0, () => Promise.all(logged).then(() => stage.serves(parts)));
  if (symptoms.recovered) await stage.logs([node], symptoms.recovered);
  await heal(cluster);
}

/** The cluster serves, enforces a new ban and names the node, whichever disk hangs. */
const hungDisks =
  (nodes: Layout['nodes'], victims: readonly ((parts: Parts) => Promise<ClusterNode | undefined>)[]): Scenario =>
  async (stage) => {
    const parts = await stage.start({ nodes });
    const { cluster, traffic, nemesis } = parts;
    for (const [round, find] of victims.entries()) {
      const hung = await find(parts);
      assert(hung !== undefined, 'the cluster has such a node');
      const [other = hung] = cluster.with('broker').filter((node) => node !== hung);
      await nemesis.inject('hung disk', hung, 0, async () => {
        const clientId = `stolen-${round}`;
        await stage.run.expect(
          'a ban is added',
          async () => (await other.command(`bans add client ${clientId}`)).exit === 0,
          WAIT_MS_MAX,
        );
        for (const broker of cluster.with('broker')) {
          await stage.connect(parts, broker, 'innocent');
          await stage.run.expect(
            `${broker.name} enforces it`,
            async () => !(await traffic.connect(broker, { clientId })),
            WAIT_MS_MAX,
          );
        }
        await stage.serves(parts);
        if (hung.roles.join() === 'broker') return; // it writes nothing, so it has nothing to notice
        const stalled = new RegExp(`a disk is stalled on node ${hung.id}`);
        await Promise.all([stage.reports([hung], /the disk of \S+ is stalled/), stage.reports([other], stalled)]);
        const { text } = await other.command('status --no-json');
        await stage.run.expect(
          '`status` names the node',
          () => stalled.test(text) && !text.includes('cluster tolerates 1'),
        );
      });
      await heal(cluster);
    }
    await traffic.finish();
  };

const leader = ({ cluster }: Parts) => cluster.metadataLeader();
const broker = async ({ cluster }: Parts) => cluster.with('broker')[0];
const writer = async ({ cluster }: Parts) => (await cluster.replicas())[0];

interface Stranger {
  readonly settings?: Settings;
  readonly program?: string;
  /** The error that the foreign process receives, and the message that a node of the cluster logs. */
  readonly told: RegExp;
  readonly logged: RegExp;
}

async function turnAway(
  stage: Stage,
  { cluster }: Parts,
  { settings, program, told, logged }: Stranger,
): Promise<void> {
  const stranger = Object.assign(cluster.add(ALL_ROLES), { mayBeRefused: true });
  const id = stranger.machine.address;
  const joining = { 'meta.join': true, [`meta.peers.${id}`]: `${stranger.name}:${GRPC_PORT}` };
  stranger.settings = { ...(settings?.['node_id'] === undefined && joining), ...settings };
  if (program !== undefined) stranger.program = () => ({ bundle: program });
  stranger.start();
  await Promise.all([stage.logs([stranger], told), stage.logs(cluster.voters, logged)]);
  cluster.remove(stranger);
}

export const NODE_FAULTS: Readonly<Record<string, Scenario>> = {
  'named-faults': async (stage) => {
    const parts = await stage.start({ ids: 'explicit' });
    await expectSymptoms(stage, parts, 'full disk', {
      own: /journal is read-only/,
      ofPeers: /"otherNode":3.*the disk of a peer is full: nodes with free space take over its writes/,
      recovered: /journal is writable again/,
    });
    await expectSymptoms(stage, parts, 'hung disk', {
      own: /the journal disk is hung: a write that started at .* has not completed; check the disk/,
      ofPeers: /"otherNode":3.*the disk of a peer is hung or was hung recently: other nodes take over its writes/,
      recovered: /the journal disk is responding again/,
    });
    await Promise.all([
      stage.reports([parts.cluster.node(1)], /clock of node 3.* is 3[56]\d\d s ahead/),
      expectSymptoms(stage, parts, 'clock ahead', {
        own: /"secondsAhead":-3[56]\d\d,.*the clock of a peer differs from that of this node/,
        ofPeers: /"otherNode":3,"secondsAhead":3[56]\d\d,.*the clock of a peer differs from that of this node/,
      }),
    ]);
    await parts.traffic.finish();
  },

  'hung-disks-of-identical-nodes': hungDisks(IDENTICAL, [leader]),
  'hung-disks-of-split-roles': hungDisks(SPLIT, [leader, broker, writer]),

  'foreign-processes': async (stage) => {
    const parts = await stage.start({ ids: 'explicit' });
    const wrongPeer = /expects node 1 at the address of node 2: correct its list of peers/;
    const tooOld = /speaks protocol 1, this node 2: run the same version on both/;
    const folder = mkdtempSync(join(tmpdir(), 'robustmq-simulation-'));
    const program = join(folder, 'earlier-protocol.mjs');
    writeFileSync(program, readFileSync(stage.release.bundle, 'utf8').replace(/\b(PROTOCOL\d*)=2\b/, '$1=1'));
    const strangers: Stranger[] = [
      {
        settings: { node_id: 3 },
        told: /Node 3 has a different data directory .* give this node its own node_id/,
        logged: /"caller":3.*rejected a node with an empty directory that tried to bootstrap/,
      },
      {
        settings: { 'grpc.secret': 'the secret of another cluster' },
        told: /the shared secret is wrong: grpc.secret must be the same on every node/,
        logged: /the shared secret is wrong.*rejected an unauthenticated gRPC call/,
      },
      {
        settings: { cluster_name: 'elsewhere' },
        told: /to join cluster "elsewhere", but this is cluster "robustmq"/,
        logged: /to join cluster .*elsewhere.*rejected a request to join the cluster/,
      },
      {
        settings: { 'meta.peers.1': `${parts.cluster.node(2).name}.:${GRPC_PORT}` },
        told: wrongPeer,
        logged: wrongPeer,
      },
      { program, told: tooOld, logged: tooOld },
    ];
    stage.run.runtime.names.set(`${parts.cluster.node(2).name}.`, parts.cluster.node(2).machine.address);
    stage.run.runtime.onEnd.push(() => rmSync(folder, { recursive: true }));
    for (const stranger of strangers) await turnAway(stage, parts, stranger);
    await stage.serves(parts);
    await parts.traffic.finish();
  },
};
