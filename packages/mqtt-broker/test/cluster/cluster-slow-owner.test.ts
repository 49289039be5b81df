// A client connects to another broker while the owner of its session is slow or unreachable.

import { afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import { REPLY_MS_MAX } from '../../src/cluster/takeover-decisions.js';
import { ReasonCode } from '../../src/protocol/reason-codes.js';
import { type Cluster, type Life, threeBrokers } from '../support/cluster-fixture.js';
import { durable, will } from '../support/engine-fixture.js';
import { ScriptedClient } from '../support/scripted-client.js';

let cluster: Cluster;
let owner: Life;
let asker: Life;
let third: Life;

beforeEach(async () => {
  [cluster, owner, asker, third] = await threeBrokers();
});

afterEach(() => cluster.close());

const device = { ...durable('device'), will: will('offline') };
const beginConnect = ({ engine }: Life) => new ScriptedClient(cluster.clock, device).connect(engine);

async function pass(ms: number): Promise<void> {
  for (let passed = 0; passed < ms; passed += 250) await cluster.pass(250);
}

/** Holds the owner's writes of the device's record, each of which holds the client lock. Returns the release. */
function holdWrites(): () => void {
  const { transact } = owner.meta;
  let release = () => {};
  const released = new Promise<void>((resolve) => {
    release = resolve;
  });
  owner.meta.transact = async (...given) => {
    if (JSON.stringify(given).includes('device')) await released;
    return await transact(...given);
  };
  return release;
}

describe('While the owner writes the record of a session that has gone offline,', () => {
  let release: () => void;

  beforeEach(async () => {
    const first = await cluster.connect(owner, device);
    first.subscribe('commands');
    await pass(500);
    release = holdWrites();
    void first.drop();
    (await cluster.connect(third, { clientId: 'publisher' })).publish('commands', 'open');
  });

  it('it offers the session only for the request that is still awaited', async () => {
    const connected = beginConnect(asker);
    await pass(REPLY_MS_MAX + 1_500);
    release();
    const client = await cluster.during(connected);
    await pass(500);
    expect([client.sessionPresent, client.payloads]).toEqual([true, ['open']]);
    expect([owner.cluster.takeover.given, asker.cluster.takeover.taken]).toEqual([1, 1]);
  });

  it('a request that it skips starts no second session', async () => {
    const refused = beginConnect(asker).catch((error: unknown) => error);
    await pass(500);
    cluster.part(owner, asker); // no later request arrives
    await pass(REPLY_MS_MAX);
    release();
    expect(await cluster.during(refused, 250)).toMatchObject({ code: 'SESSION_ELSEWHERE' });
    expect([owner.cluster.takeover.given, asker.engine.stats.sessions]).toEqual([0, 0]);
    const client = await cluster.connect(third, device);
    await pass(500);
    expect([client.sessionPresent, client.payloads]).toEqual([true, ['open']]);
  });
});

it('A request that is no longer awaited still closes the connection of its client', async () => {
  await cluster.during((await cluster.connect(owner, device)).disconnect());
  const release = holdWrites();
  const earlier = beginConnect(owner);
  await pass(500);
  const refused = beginConnect(asker).catch((error: unknown) => error);
  await pass(500);
  cluster.part(owner, asker); // no later request arrives
  await pass(REPLY_MS_MAX);
  release();
  const client = await cluster.during(earlier);
  await cluster.during(refused, 250);
  expect(client.closedWith).toBe(ReasonCode.sessionTakenOver);
});

it('An owner that misses heartbeats for a while is asked only once', async () => {
  (await cluster.connect(owner, device)).subscribe('commands');
  await pass(500);
  cluster.part(owner, asker);
  const connected = beginConnect(asker);
  await pass(6_000);
  cluster.join(owner, asker);
  expect((await cluster.during(connected)).sessionPresent).toBe(true);
  await pass(500);
  expect([owner.cluster.takeover.given, asker.cluster.takeover.taken]).toEqual([1, 1]);
});

it('A client without a session record does not wait for an unreachable peer', async () => {
  cluster.freeze(owner);
  await pass(3_000);
  const beganMs = cluster.clock.now();
  expect((await cluster.connect(asker, device)).sessionPresent).toBe(false);
  expect(cluster.clock.now() - beganMs).toBeLessThan(500);
});
