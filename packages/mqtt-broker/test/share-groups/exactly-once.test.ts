// QoS 2 messages of share groups and replays, which the session log names, across crashes.

import { afterEach, describe, expect, it, jest } from '@jest/globals';
import { FrameType } from '../../src/cluster/inter-broker-wire-format.js';
import type { PeerConnection } from '../../src/cluster/peer-connection.js';
import type { EngineOptions } from '../../src/engine/contract/engine-options.js';
import { CursorCommitter } from '../../src/sessions/state/cursor-committer.js';
import { Qos2SessionLog } from '../../src/sessions/state/qos2-session-log.js';
import { Cluster, type Life } from '../support/cluster-fixture.js';
import { type ClientOptions, ScriptedClient } from '../support/scripted-client.js';

const GROUP = '$share/g/t/#';
const SIX = [...'abcdef'];

let cluster: Cluster;
let lives: Life[];
let options: EngineOptions;

afterEach(async () => {
  await cluster.close();
  jest.restoreAllMocks();
});

/** The first is the coordinator. */
const on = (n: number) => lives.at(n) as Life;

async function start(
  nodes: number,
  { takesSnapshots, ...given }: EngineOptions & { takesSnapshots?: boolean } = {},
): Promise<void> {
  if (takesSnapshots) snapshotAtEachInterval();
  options = given;
  cluster = new Cluster(options, nodes === 1 ? 'one' : 'many');
  lives = [];
  for (let node = 1; node <= nodes; node++) lives.push(await cluster.start(node));
}

async function wait(seconds: number): Promise<void> {
  for (let n = 0; n < 4 * seconds; n++) await cluster.pass(250);
}

/** A persistent client, which remembers its messages and packet ids across its connections. */
class Member {
  readonly #options: ClientOptions;
  readonly #heldIds = new Set<number>();
  readonly #connections: ScriptedClient[] = [];

  constructor(clientId: string) {
    this.#options = { clientId, expirySeconds: 3600, cleanStart: false };
  }

  get received() {
    return this.#connections.flatMap(({ received }) => received);
  }

  get payloads(): string[] {
    return this.received.map(({ payload }) => payload).sort();
  }

  async connect(life: Life, more: Partial<ClientOptions> = {}): Promise<ScriptedClient> {
    this.#connections.at(-1)?.breakOff();
    const client = new ScriptedClient(cluster.clock, { ...this.#options, ...more }, this.#heldIds);
    this.#connections.push(client);
    await cluster.during(client.connect(life.engine));
    await cluster.pass(1);
    return client;
  }

  async join(life: Life, filters = [GROUP], more: Partial<ClientOptions> = {}): Promise<ScriptedClient> {
    const client = await this.connect(life, more);
    for (const [n, filter] of filters.entries()) client.subscribe(filter, { qos: 2, identifier: n + 1 });
    await wait(1);
    return client;
  }
}

/** Each payload has its own publisher, so that they spread over the shards. */
async function publish(payloads: readonly string[], life = on(-1)): Promise<void> {
  for (const payload of payloads)
    (await cluster.connect(life, { clientId: `device-${payload}` })).publish('t/1', payload, { qos: 2 });
  await cluster.pass(20);
}

/** As in the moment before a commit. Returns a function that ends this. */
function stopCommits(): () => void {
  const moved = jest.spyOn(CursorCommitter.prototype, 'moved').mockReturnValue();
  return () => moved.mockRestore();
}

function holdSessionLog({ storage }: Life): () => void {
  let release = () => {};
  storage.appendsHeldOf = 'session-log';
  storage.appendsWaitFor = new Promise((resolve) => {
    release = resolve;
  });
  return release;
}

function snapshotAtEachInterval(): void {
  const { snapshotIfDue } = Qos2SessionLog.prototype;
  jest.spyOn(Qos2SessionLog.prototype, 'snapshotIfDue').mockImplementation(function (this: never, now, states) {
    return snapshotIfDue.call(this, now, states, 0);
  });
}

/** The coordinator gets no more frames of this type from the broker. Returns a function that sends them after all. */
function dropFrames({ cluster: facade }: Life, dropped: number): () => void {
  const peer = facade.peerOf(on(0).cluster.epoch) as PeerConnection;
  const send = peer.send.bind(peer);
  const spy = jest
    .spyOn(peer, 'send')
    .mockImplementation((type, ...rest) => void (type === dropped || send(type, ...rest)));
  return () => {
    const frames = spy.mock.calls.filter(([type]) => type === dropped);
    spy.mockRestore();
    for (const frame of frames) send(...frame);
  };
}

async function crash(...numbers: number[]): Promise<void> {
  for (const n of numbers) cluster.kill(on(n));
  for (const n of numbers) lives[n] = await cluster.start(on(n).node, options);
}

describe.each([
  ['a single server', 1, [0], {}],
  ['a single server that takes snapshots', 1, [0], { takesSnapshots: true }],
  ['the coordinator', 3, [0], {}],
  ['the coordinator and the node of the member', 3, [0, 2], {}],
  ['all nodes', 3, [0, 1, 2], { takesSnapshots: true }],
])('after a crash of %s', (_, nodes, crashed, given) => {
  it('a group gives no member what a persistent one has received', async () => {
    await start(nodes, given);
    const [first, second] = [new Member('first'), new Member('second')];
    await first.join(on(-1));
    stopCommits();
    await publish(SIX);
    await wait(2);
    await crash(...crashed);
    await second.join(on(0));
    await wait(5);
    await crash(...crashed); // the first log is deleted by now
    await second.connect(on(0));
    await first.connect(on(-1));
    await publish(['later']);
    await wait(2);
    expect([...first.payloads, ...second.payloads].sort()).toEqual([...SIX, 'later']);
  });

  it("a group passes neither another member's open message nor that of another group", async () => {
    await start(nodes, given);
    const member = new Member('member');
    const idle = await cluster.connect(on(crashed[0] ?? 0), { clientId: 'idle', acks: 'manual', receiveMaximum: 1 });
    idle.subscribe(GROUP);
    await cluster.during((await member.join(on(-1), ['$share/other/t/#'])).disconnect());
    await publish(['open']);
    const client = await member.connect(on(-1));
    client.subscribe(GROUP, { qos: 2, identifier: 2 });
    await cluster.pass(100);
    await publish(SIX);
    await crash(...crashed);
    await member.connect(on(-1));
    await wait(5);
    expect(idle.payloads).toEqual(['open']);
    expect(member.payloads).toEqual([...SIX, 'open'].flatMap((payload) => [payload, payload]));
  });
});

it('the node of a member crashes before it confirms: the group repeats only what its log lacks', async () => {
  await start(3);
  const [first, second] = [new Member('first'), new Member('second')];
  await first.join(on(2));
  dropFrames(on(2), FrameType.assignmentOutcome);
  await publish(['logged'], on(0));
  holdSessionLog(on(2));
  await publish(['unlogged'], on(0));
  await second.join(on(1));
  await crash(2);
  await wait(5);
  await first.connect(on(2));
  await wait(2);
  expect([first.payloads, second.payloads]).toEqual([['logged'], ['unlogged']]);
});

it.each([
  ['was not logged', holdSessionLog],
  ['was logged', (life: Life) => dropFrames(life, FrameType.assignmentOutcome)],
])('a member that returns gets no later message before one in doubt that %s', async (_, stall) => {
  await start(3);
  const member = new Member('member');
  await member.join(on(2));
  stall(on(2));
  await publish(['first'], on(0));
  const answer = dropFrames(on(1), FrameType.transfers);
  cluster.kill(on(2));
  await member.connect(on(0));
  await publish(['second'], on(0));
  await wait(1);
  answer();
  await wait(1);
  expect(member.received.map(({ payload }) => payload)).toEqual(['first', 'second']);
});

it('the next coordinator waits for a write in progress, and a member drops what still waited', async () => {
  await start(3);
  const [first, second] = [new Member('first'), new Member('second')];
  const client = await first.join(on(2));
  const release = holdSessionLog(on(2));
  await publish(['being written']);
  client.congested = true;
  await publish(['waiting']);
  await second.join(on(1));
  cluster.kill(on(0));
  await wait(3);
  release();
  client.congested = false;
  client.link.onWritable();
  await wait(3);
  expect([...first.payloads, ...second.payloads].sort()).toEqual(['being written', 'waiting']);
});

it.each(['coordinator', 'delegate'])('delegated shards repeat nothing after a crash of the %s', async (role) => {
  await start(3, { publisherShards: 3 });
  const member = new Member('member');
  await member.join(on(2));
  stopCommits();
  dropFrames(on(1), FrameType.delegation);
  const payloads = [...'abcdefghijkl'];
  await publish(payloads);
  await crash(role === 'coordinator' ? 0 : 1);
  await wait(5);
  await publish(['z']);
  await wait(1);
  expect(member.payloads).toEqual([...payloads, 'z']);
});

it('a group that is empty while its member moves does not repeat an unconfirmed message', async () => {
  await start(3);
  const member = new Member('member');
  await member.join(on(2));
  dropFrames(on(2), FrameType.assignmentOutcome);
  await publish(['moved']);
  const report = dropFrames(on(1), FrameType.member);
  await member.connect(on(1));
  const { cluster: reporting } = on(1);
  jest.spyOn(on(0).cluster, 'unreachable', 'get').mockReturnValue([reporting.node]); // so the cursor is kept
  await wait(30); // the old broker stops waiting for the outcome
  report();
  await wait(3);
  expect(member.payloads).toEqual(['moved']);
});

it('the session log forgets the offsets that the committed cursor has passed', async () => {
  await start(3, { takesSnapshots: true });
  await new Member('member').join(on(2));
  const resume = stopCommits();
  const append = jest.spyOn(on(2).storage, 'append');
  const lastSnapshot = () => append.mock.calls.findLast(([, [first]]) => first?.payload[0] === 5)?.[1];
  await publish(SIX);
  await wait(2);
  expect(lastSnapshot()).toHaveLength(2);
  resume();
  await publish(['later']);
  await wait(4);
  expect(lastSnapshot()).toHaveLength(1);
});

it('no entry is named while a node lacks the feature', async () => {
  await start(2, { streams: [{ name: 's', topicFilter: 't/#' }] });
  for (const { cluster: facade } of lives) {
    const listed = facade.listed.map((broker) => ({ ...broker, featureLevel: 7 }));
    jest.spyOn(facade, 'listed', 'get').mockReturnValue(listed);
  }
  const appendStep = jest.spyOn(Qos2SessionLog.prototype, 'appendStep');
  const member = new Member('member');
  await member.join(on(1), [GROUP, '$replay/earliest/t/#']);
  await publish(['a']);
  await wait(1);
  expect(member.payloads).toEqual(['a', 'a']);
  expect(appendStep.mock.calls.flatMap(([, { group, subscription }]) => group ?? subscription ?? [])).toEqual([]);
});

describe.each([
  ['a single server', 1, {}],
  ['a single server that takes snapshots', 1, { takesSnapshots: true }],
  ['a cluster', 2, {}],
])('on %s, a crash makes no replay repeat', (_, nodes, given) => {
  const REPLAY = '$replay/earliest/t/#';
  const withStream = { ...given, streams: [{ name: 's', topicFilter: 't/#' }] };
  const bySubscription = ({ received }: Member) =>
    received.map(({ payload, properties }) => payload + properties?.subscriptionIdentifiers).sort();

  it.each([
    ['beside a group and another replay', [REPLAY, '$replay/earliest/t/1', GROUP], ['a1', 'a2', 'a3']],
    ['among many', [REPLAY, ...Array.from({ length: 33 }, (_, n) => `$replay/earliest/t/x${n}`)], ['a1']],
  ])('%s', async (_, filters, expected) => {
    await start(nodes, withStream);
    const member = new Member('member');
    await member.join(on(0), filters);
    stopCommits();
    await publish(['a']);
    const client = await member.connect(on(-1));
    client.subscribe('$replay/latest/t/other', { qos: 2 });
    await wait(2);
    await crash(nodes - 1);
    await member.connect(on(-1));
    await wait(3);
    expect(bySubscription(member)).toEqual(expected);
  });

  it('and each resend keeps its subscription', async () => {
    await start(nodes, withStream);
    const member = new Member('member');
    const client = await member.join(on(-1), [GROUP, REPLAY, '$replay/earliest/t/1'], { acks: 'manual' });
    stopCommits();
    await publish(['a']);
    await wait(2);
    client.received.length = 0; // lost in the network
    client.heldIds.clear();
    await crash(nodes - 1);
    await member.connect(on(-1));
    await wait(3);
    expect(bySubscription(member)).toEqual(['a1', 'a2', 'a3']);
  });

  it('or skip what another has sent', async () => {
    await start(nodes, withStream);
    const member = new Member('member');
    const client = await member.join(on(-1), [REPLAY]);
    stopCommits();
    await publish(['a']);
    client.congested = true;
    client.subscribe('$replay/earliest/t/1', { qos: 2, identifier: 2 });
    await wait(2);
    await crash(nodes - 1);
    await member.connect(on(-1));
    await wait(3);
    expect(bySubscription(member)).toEqual(['a1', 'a2']);
  });
});
