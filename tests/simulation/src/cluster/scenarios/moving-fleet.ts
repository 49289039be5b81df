// More clients leave a node than the metadata service can record in time, or clients move while a disk is stalled.
//
// Invariants:
//   - Sessions keep arriving on the other nodes until all have moved.
//   - No session loses its subscription or a queued message.
//   - Each will arrives, and precedes its client's next message.

import { assert } from '@robustmq/stdx/assert';
import { at } from '@robustmq/stdx/at';
import type { ToldClient } from '../../brokers/told-client.js';
import type { Release } from '../../simulator.mjs';
import type { ClusterNode } from '../cluster-node.js';
import { NOTICED_MS } from '../fault.js';
import { cut } from '../faults.js';
import { form, heal } from '../healing.js';
import { type LoweredBound, withLoweredBounds } from './lowered-bounds.js';
import { type Parts, type Scenario, type Stage, WAIT_MS_MAX } from './stage.js';

/** With the bounds divided by 64, this fleet stands for 12,800 devices. */
const DEVICES = 200;
const BOUNDS: readonly LoweredBound[] = [
  [/(\bOPERATIONS_MAX\d*=)127\b/, 2],
  [/(\bWRITES_MAX=)1024\b/, 16],
  [/(\bWILLS_PER_BATCH=)254\b/, 4],
  [/(\bwaitedMs:1e3,batchSize:)64\b/, 1],
  [/(\bCLAIMS_MAX=)256\b/, 4],
  [/(\bGRANT_CREDITS=)16\b/, 1],
  [/(\bCONGESTED_INTERVAL_MS=)250\b/, 1000],
];
/** The time of a sync on the other nodes during the move. Each metadata write needs one of them. */
const SYNC_MS = { min: 200, max: 300 };
/** With a slower disk, the node could not close its files within the shutdown deadline. */
const OWN_SYNC_MS = 80;
/** Some session arrives within each period of this length. */
const PROGRESS_MS = 15_000;
/** No session moves from the end of a shutdown's drain until the other nodes have read the stopped node's state. */
const SHUTDOWN_PROGRESS_MS = 30_000;
/** The broker ends each attempt sooner. An attempt that a device gave up could be admitted later, and take its session. */
const CONNACK_MS_MAX = 120_000;
const DAY_SECONDS = 86_400;
const STALLED_DEVICES = 24;
/** Long enough for the stall to be detected, and for another node to become the writer. */
const STALL_MS = 12_000;

interface Device {
  readonly clientId: string;
  client: ToldClient;
  hasMoved: boolean;
}

type Leave = (node: ClusterNode, devices: readonly Device[]) => Promise<void>;

const moving =
  (leave: Leave, progressMs = PROGRESS_MS): Scenario =>
  (stage) =>
    withLoweredBounds(stage.release, BOUNDS, (release) => moveFleet(stage, release, leave, progressMs));

export const MOVING_FLEET: Readonly<Record<string, Scenario>> = {
  'fleet-is-drained': moving(async (node) => {
    const { exit, text } = await node.command(`nodes drain ${node.id}`);
    assert(exit === 0, 'the drain must start', text);
  }),
  'fleet-is-moved': moving(async (_, devices) => {
    for (const { client } of devices) client.leave(); // a load balancer resets the connections
  }),
  'fleet-loses-its-node': moving(async (node) => void node.hold('SIGTERM'), SHUTDOWN_PROGRESS_MS),
  'fleet-moves-during-a-stall': moveDuringStalls,
  'fleet-leaves-a-node-without-storage': leaveNodeWithoutStorage,
};

async function moveFleet(stage: Stage, release: Release, leave: Leave, progressMs: number): Promise<void> {
  const { run, prng } = stage;
  const settings = prng.chance(0.5) ? { 'mqtt.cluster.redirect': 'broker.example.net' } : {};
  const parts = stage.install({ releases: [release], settings });
  const { cluster } = parts;
  await form(cluster);
  const node = prng.pick(cluster.nodes);
  const others = cluster.othersThan(node);
  const backend = await stage.connect(parts, at(others, 0), 'backend', DAY_SECONDS);
  await backend.subscribe('state/#', 1);
  const devices = await Promise.all(
    Array.from({ length: DEVICES }, async (_, number): Promise<Device> => {
      const clientId = `device ${number}`;
      const client = await connect(parts, node, clientId);
      assert(client !== undefined, 'a healthy node accepts a client');
      await client.subscribe(`commands/${clientId}`, 1);
      return { clientId, client, hasMoved: false };
    }),
  );

  const syncMs = prng.between(SYNC_MS.min, SYNC_MS.max);
  for (const { machine } of others) machine.disk.syncMs = syncMs;
  node.machine.disk.syncMs = OWN_SYNC_MS;
  run.tell(node.name, `loses its ${DEVICES} clients, while a sync takes ${syncMs} ms`);
  const move = async (device: Device): Promise<void> => {
    const { clientId } = device;
    while (device.client.isOpen) await run.pause(250);
    void backend.publish({ topic: `commands/${clientId}`, payload: `command for ${clientId}`, qos: 1 });
    for (;;) {
      await run.pause(prng.between(1000, 2000));
      const client = await connect(parts, prng.pick(others), clientId);
      if (client !== undefined) {
        device.client = client;
        break;
      }
      run.count('failed attempts');
    }
    device.hasMoved = true;
    await device.client.publish({ topic: `state/${clientId}`, payload: `${clientId} is online`, qos: 1, retain: true });
  };
  for (const device of devices) move(device).catch(run.violate);
  await leave(node, devices);

  const moved = () => devices.filter(({ hasMoved }) => hasMoved).length;
  for (let before = 0; before < DEVICES; before = moved())
    await run.expect(`a session arrives after ${before} of ${DEVICES}`, () => moved() > before, progressMs);
  const hasCommand = ({ clientId, client }: Device) => client.got.includes(`command for ${clientId}`);
  await run.expect('each device gets its queued command', () => devices.every(hasCommand), WAIT_MS_MAX);
  const statesOf = ({ clientId }: Device) => backend.got.filter((payload) => payload.startsWith(`${clientId} is `));
  const isOnline = (device: Device) => statesOf(device).at(-1) === `${device.clientId} is online`;
  await run.expect('the last state of each device is online', () => devices.every(isOnline), WAIT_MS_MAX);
  const hasWill = (device: Device) => statesOf(device)[0] === `${device.clientId} is offline`;
  await run.expect('each will precedes the next message', () => devices.every(hasWill));
}

/** Stalls each disk in turn, so that the writers of all shards are among them, and then all disks at once. */
async function moveDuringStalls(stage: Stage): Promise<void> {
  const { run, prng } = stage;
  const parts = stage.install();
  const { cluster, traffic } = parts;
  await form(cluster);
  for (const stalled of [...cluster.nodes.map((node) => [node]), cluster.nodes]) {
    const round = stalled.map(({ name }) => name).join(' and ');
    const other = prng.pick(cluster.nodes);
    const filter = `state/${round}/#`;
    const backend = await stage.connect(parts, other, `backend of ${round}`, DAY_SECONDS);
    await backend.subscribe(filter, 1);
    const prepare = async (number: number): Promise<() => Promise<string>> => {
      const clientId = `${round}/device ${number}`;
      const topic = `state/${clientId}`;
      const offline = { topic, payload: `${clientId} is offline` };
      const hasWill = number % 4 < 2;
      const isPersistent = number % 2 === 0;
      const session = { clientId, expirySeconds: isPersistent ? DAY_SECONDS : 0, resumes: isPersistent };
      const home = prng.pick(cluster.nodes);
      const first = await traffic.connect(home, hasWill ? { ...session, will: offline } : session);
      assert(first !== undefined, 'a healthy node accepts a client');
      return async () => {
        await run.pause(prng.between(0, 500));
        if (!hasWill) void first.publish({ ...offline, qos: 1, retain: true });
        await run.pause(50);
        first.leave();
        const next = prng.pick(cluster.othersThan(home));
        for (const endMs = run.nowMs + WAIT_MS_MAX; run.nowMs < endMs; run.count('failed attempts')) {
          await run.pause(prng.between(50, 500));
          const client = await traffic.connect(next, session, CONNACK_MS_MAX);
          const reason = await client?.publish({ topic, payload: `${clientId} is online`, qos: 1, retain: true });
          if (reason === 0) return clientId;
        }
        throw new Error(`${next.name} does not serve ${clientId}`);
      };
    };
    const moves = await Promise.all(Array.from({ length: STALLED_DEVICES }, (_, number) => prepare(number)));

    run.tell(round, 'cannot write to disk');
    for (const { machine } of stalled) machine.disk.isHung = true;
    const endStall = async (): Promise<void> => {
      await run.pause(STALL_MS);
      for (const { machine } of stalled) machine.disk.isHung = false;
    };
    const [clientIds] = await Promise.all([Promise.all(moves.map((move) => move())), endStall()]);
    await heal(cluster);

    const reader = await stage.connect(parts, other, `reader of ${round}`);
    await reader.subscribe(filter, 1);
    const areOnline = ({ got }: ToldClient): boolean =>
      clientIds.every((id) => got.findLast((payload) => payload.startsWith(`${id} is `)) === `${id} is online`);
    await run.expect('each device is retained as online', () => areOnline(reader), WAIT_MS_MAX);
    await run.expect('the last state of each device is online', () => areOnline(backend), WAIT_MS_MAX);
    const hasOffline = (id: string): boolean => backend.got.includes(`${id} is offline`);
    await run.expect('each will and last message arrives', () => clientIds.every(hasOffline));
  }
}

/** These devices with a will leave when the appends of the others have been sent, so that theirs wait unsent. */
const LATER = [4, 5];

/** A broker keeps its metadata and its peers, but none of its appends or cursor commits gets a response. */
async function leaveNodeWithoutStorage(stage: Stage): Promise<void> {
  const { run } = stage;
  const parts = stage.install({ nodes: [['meta'], ['journal'], ['broker'], ['broker']], ids: 'explicit' });
  const { cluster, traffic } = parts;
  const [journal, old, next] = [cluster.node(2), cluster.node(3), cluster.node(4)];
  for (const node of cluster.nodes) node.start();
  const backend = await stage.connect(parts, next, 'backend', DAY_SECONDS);
  await backend.subscribe('state/#', 1);
  (await stage.connect(parts, old, 'probe')).leave();
  const prepare = async (number: number): Promise<() => Promise<void>> => {
    const clientId = `device ${number}`;
    const isPersistent = number % 2 === 0;
    const session = { clientId, expirySeconds: isPersistent ? DAY_SECONDS : 0, resumes: isPersistent };
    const offline = { topic: `state/${clientId}`, payload: `${clientId} is offline` };
    const hasWill = number % 4 < 2;
    const first = await traffic.connect(old, hasWill ? { ...session, will: offline } : session);
    assert(first !== undefined, 'a healthy node accepts a client');
    if (number >= 4) await first.subscribe('commands', 1);
    return async () => {
      if (!hasWill) void first.publish({ ...offline, qos: 1, retain: true });
      await run.pause(LATER.includes(number) ? NOTICED_MS : 50);
      first.leave();
      let refusedAtMs: number | undefined;
      let moved = await traffic.connect(next, session, CONNACK_MS_MAX);
      for (; moved === undefined; moved = await traffic.connect(next, session, CONNACK_MS_MAX)) {
        refusedAtMs ??= run.nowMs;
        assert(
          run.nowMs - refusedAtMs <= 60_000,
          'no client is refused later than 60 s after its first refusal',
          clientId,
        );
        await run.pause(500);
      }
      assert(refusedAtMs !== undefined, 'a client with pending writes is refused', clientId);
      run.tell(clientId, `is admitted ${Math.round(run.nowMs - refusedAtMs)} ms after its first refusal`);
      await moved.publish({ topic: offline.topic, payload: `${clientId} is online`, qos: 1, retain: true });
    };
  };
  const moves = await Promise.all(Array.from({ length: 8 }, (_, number) => prepare(number)));
  await backend.publish({ topic: 'commands', payload: 'moves the cursors', qos: 1 });
  await run.pause(50);

  run.tell(old.name, 'loses its storage');
  const ends = [old.machine.address, journal.machine.address];
  const repair = cut(cluster, (from, to) => ends.includes(from) && ends.includes(to));
  await Promise.all(moves.map((move) => move()));
  repair();
  await run.pause(NOTICED_MS);
  const reader = await stage.connect(parts, next, 'reader');
  await reader.subscribe('state/#', 1);
  const isOnline = ({ got }: ToldClient, number: number) =>
    got.findLast((payload) => payload.startsWith(`device ${number} is `))?.endsWith('online');
  const areOnline = () => LATER.every((number) => isOnline(backend, number) && isOnline(reader, number));
  await run.expect('no unsent will follows a newer message, or replaces its retained value', areOnline, 2_000);
}

function connect({ traffic }: Parts, node: ClusterNode, clientId: string): Promise<ToldClient | undefined> {
  const will = { topic: `state/${clientId}`, payload: `${clientId} is offline` };
  return traffic.connect(node, { clientId, expirySeconds: DAY_SECONDS, resumes: true, will }, CONNACK_MS_MAX);
}
