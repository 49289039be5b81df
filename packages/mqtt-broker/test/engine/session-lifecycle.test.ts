// The state that a session keeps between connections, as clients see it through the whole broker.

import { afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import { createMemoryMeta, type MemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { MemoryShardStorage } from '@robustmq/storage-adapter';
import type { Authenticator } from '../../src/access/authenticator.js';
import { PacketType } from '../../src/protocol/packets.js';
import { ReasonCode } from '../../src/protocol/reason-codes.js';
import { SessionStore } from '../../src/sessions/state/session-store.js';
import { TestBroker, type TestBrokerOptions, type TestClient } from '../../src/testing/index.js';
import { will } from '../support/engine-fixture.js';

let broker: TestBroker;

const start = async (options: Partial<TestBrokerOptions> = {}) => {
  broker = await TestBroker.start({ meta: createMemoryMeta(), ...options });
};
afterEach(() => broker.close());

const durable = (clientId: string, properties = {}) => ({
  clientId,
  cleanStart: false,
  properties: { sessionExpiryInterval: 100, ...properties },
});

async function watcher(filter = 'wills'): Promise<TestClient> {
  const client = await broker.connect();
  await client.subscribe(filter, { qos: 1 });
  return client;
}

/** Consumes the received messages, and returns their payloads. */
function payloads(client: TestClient): string[] {
  return client.take().flatMap((packet) => (packet.type === 'publish' ? [packet.payload.toString()] : []));
}

describe('A session that a broker had just created when it was killed', () => {
  it('is replaced by a new one if its client got no CONNACK, and leaves no delayed will', async () => {
    const meta = createMemoryMeta();
    await start({ meta });
    const seen = await broker.connect(durable('watcher'));
    await seen.subscribe('wills', { qos: 1 });
    const { transact } = meta;
    meta.transact = async (...given) => {
      await transact.apply(meta, given);
      return await new Promise<never>(() => {});
    };
    broker.open().sendConnect({ ...durable('x'), will: will('gone', { willDelayInterval: 50 }) });
    await broker.idle();
    meta.transact = transact;
    await broker.kill();
    await broker.kill(); // the next broker has no more information than the previous one
    const again = await broker.connect(durable('x'));
    expect(again.connack.sessionPresent).toBe(false);
    again.disconnect();
    await broker.advance('60s');
    expect(payloads(await broker.connect(durable('watcher')))).toEqual([]);
    expect((await broker.connect(durable('x'))).connack.sessionPresent).toBe(true);
  });

  it.each([
    ['has subscribed', (client: TestClient) => client.subscribe('t')],
    ['has published at QoS 1', async (client: TestClient) => client.publish({ topicName: 't', payload: '', qos: 1 })],
    ['has left', async (client: TestClient) => client.disconnect()],
  ])('continues if its client %s', async (_, act) => {
    await start();
    await act(await broker.connect(durable('x')));
    await broker.idle();
    await broker.advance('1s');
    await broker.kill();
    expect((await broker.connect(durable('x'))).connack.sessionPresent).toBe(true);
  });
});

describe('A session whose client got no CONNACK', () => {
  let meta: MemoryMeta;
  let seen: TestClient;

  beforeEach(async () => {
    meta = createMemoryMeta();
    await start({ meta });
    seen = await watcher();
  });

  async function breakOffBeforeConnack(version: 4 | 5): Promise<void> {
    const { transact } = meta;
    let answer = () => {};
    const isAnswered = new Promise<void>((resolve) => {
      answer = resolve;
    });
    meta.transact = async (...given) => {
      const done = await transact.apply(meta, given);
      await isAnswered;
      return done;
    };
    const client = broker.open({ version });
    client.sendConnect({
      ...(version === 5 ? durable('x') : { clientId: 'x', cleanStart: false }),
      will: will('gone'),
    });
    await broker.idle();
    client.link.cut();
    await broker.idle();
    meta.transact = transact;
    answer();
    await broker.idle();
  }

  it('ends with the connection that created it, and leaves no will: the next CONNECT gets session present 0', async () => {
    await breakOffBeforeConnack(5);
    const next = await broker.connect(durable('x'));
    expect([next.connack.sessionPresent, payloads(seen)]).toEqual([false, []]);
  });

  it('leaves no MQTT 3 will if the session existed before (MQTT 3.1.1 §3.1.2.5)', async () => {
    const before = await broker.connect({ version: 4, clientId: 'x', cleanStart: false });
    before.disconnect();
    await before.closed;
    await breakOffBeforeConnack(4);
    const next = await broker.connect({ version: 4, clientId: 'x', cleanStart: false });
    expect([next.connack.sessionPresent, payloads(seen)]).toEqual([true, []]);
  });
});

describe('A session that is taken over', () => {
  it('publishes the will of the old connection, and keeps that of the new one until it is lost', async () => {
    await start();
    const seen = await watcher();
    await broker.connect({ ...durable('x'), will: will('of the first') });
    const second = await broker.connect({ ...durable('x'), will: will('of the second') });
    await broker.idle();
    expect(payloads(seen)).toEqual(['of the first']);
    second.link.cut();
    await broker.idle();
    expect(payloads(seen)).toEqual(['of the second']);
  });

  it('publishes no delayed will, because the client has reconnected', async () => {
    await start();
    const seen = await watcher();
    await broker.connect({ ...durable('x'), will: will('late', { willDelayInterval: 10 }) });
    await broker.connect(durable('x'));
    await broker.advance('1m');
    expect(payloads(seen)).toEqual([]);
  });

  it('expires relative to the end of its last connection, not the previous one', async () => {
    await start();
    const first = await broker.connect(durable('x'));
    await first.subscribe('t', { qos: 1 });
    const second = await broker.connect(durable('x'));
    await broker.advance('90s');
    second.link.cut();
    await broker.idle();
    (await broker.connect()).publish({ topicName: 't', payload: 'kept', qos: 1 });
    await broker.advance('20s');
    const third = await broker.connect(durable('x'));
    await broker.idle();
    expect(third.connack.sessionPresent).toBe(true);
    expect(payloads(third)).toEqual(['kept']);
  });

  it('counts as connected when the broker is killed', async () => {
    await start();
    await broker.connect(durable('x'));
    await broker.connect(durable('x'));
    await broker.advance('1000s');
    await broker.kill();
    expect((await broker.connect(durable('x'))).connack.sessionPresent).toBe(true);
  });
});

describe('A session', () => {
  const login = (clientId: string, username: string) => ({ ...durable(clientId), username, password: 'any' });
  const believer: Authenticator = {
    authenticate: ({ username }) => (username === undefined ? { kind: 'unknown' } : { kind: 'accepted', username }),
  };

  // [attack 21]
  it.each([
    ['another user', login('x', 'bob')],
    ['an anonymous client', durable('x')],
  ])('that belongs to a user cannot be resumed by %s', async (_, intruder) => {
    await start({ auth: { anonymous: 'loopback', sessionTakeover: 'any' }, hooks: { authenticators: [believer] } });
    const ann = await broker.connect(login('x', 'ann'));
    await ann.subscribe('private', { qos: 1 });
    ann.link.cut();
    await broker.restart();
    (await broker.connect(login('p', 'bob'))).publish({ topicName: 'private', payload: 'for ann', qos: 1 });
    await broker.idle();
    const other = await broker.connect(intruder);
    await broker.idle();
    expect(other.connack.sessionPresent).toBe(false);
    expect(payloads(other)).toEqual([]);
  });

  it('is refused at the session limit, and existing sessions are still resumed', async () => {
    await start({ engine: { sessionsMax: 1 } });
    (await broker.connect(durable('x'))).link.cut();
    await broker.idle();
    expect((await broker.open().connect(durable('y'))).reasonCode).toBe(ReasonCode.quotaExceeded);
    expect((await broker.open({ version: 4 }).connect({ clientId: 'z', cleanStart: false })).reasonCode).toBe(
      ReasonCode.serverUnavailable,
    );
    expect((await broker.connect({ clientId: 'y' })).isOpen).toBe(true);
    expect((await broker.connect(durable('x'))).connack.sessionPresent).toBe(true);
    expect(broker.running.limits.countOf('sessions')).toBe(2);
    await broker.restart();
    expect((await broker.open().connect(durable('y'))).reasonCode).toBe(ReasonCode.quotaExceeded);
    await broker.connect({ clientId: 'x' }); // a clean start ends it
    expect((await broker.connect(durable('y'))).connack.sessionPresent).toBe(false);
  });

  it('is refused while the metadata is unavailable, without flooding the log however many clients try', async () => {
    const meta = createMemoryMeta();
    const lines: unknown[] = [];
    const note = (fields: unknown) => lines.push(fields);
    const logger = { ...nullLogger, info: note, warn: note, error: note };
    await start({ meta, logger: { ...logger, child: () => logger } });
    meta.setReachability('unreachable');
    lines.length = 0;
    for (let i = 0; i < 50; i++) {
      const client = broker.open({ version: i % 2 === 0 ? 4 : 5 });
      client.sendConnect({ ...durable(`x${i}`) });
      await client.closed; // no CONNACK, so that it retries
      expect(client.pending).toEqual([]);
    }
    meta.setReachability('reachable');
    expect(lines).toEqual(Array(20).fill(expect.objectContaining({ reasonCode: ReasonCode.serverUnavailable })));
    expect((await broker.connect(durable('x1'))).connack.sessionPresent).toBe(false);
  });

  it.each(['restart', 'kill'] as const)('gets its pending retained messages after a %s as well', async (how) => {
    await start();
    const publisher = await broker.connect();
    for (let i = 0; i < 5; i++) publisher.publish({ topicName: `r/${i}`, payload: `${i}`, qos: 1, retain: true });
    await broker.idle();
    const first = await broker.connect(durable('x', { receiveMaximum: 2 }));
    await first.subscribe('r/#', { qos: 1 });
    await broker.idle();
    expect(payloads(first)).toEqual(['0', '1']);
    await broker[how]();
    const second = await broker.connect(durable('x'));
    await broker.idle();
    expect(second.connack.sessionPresent).toBe(true);
    const [...packets] = second.pending;
    expect([...new Set(payloads(second))].sort()).toEqual(['0', '1', '2', '3', '4']);
    for (const packet of packets) if (packet.type === 'publish') second.puback(packet.packetId);
    await broker.idle();
    await broker[how]();
    const third = await broker.connect(durable('x'));
    await broker.idle();
    expect(payloads(third)).toEqual([]); // nothing is pending any more
  });
});

describe('The offline state of a client', () => {
  let meta: MemoryMeta;
  beforeEach(() => {
    meta = createMemoryMeta();
  });
  const kept = () => new SessionStore(meta, 'default', { clock: broker.clock, logger: nullLogger }).read('x');

  it('is written within a second, and not at all if the client reconnects by then', async () => {
    await start({ meta });
    const first = await broker.connect(durable('x'));
    const atFirst = await kept();
    first.link.cut();
    await broker.idle();
    const second = await broker.connect(durable('x'));
    await broker.advance('2s');
    expect(await kept()).toEqual(atFirst);
    second.link.cut();
    await broker.advance('1s');
    expect((await kept())?.record.offlineSinceMs).toBeDefined();
  });

  it('may be deferred by a hundredth of the session expiry interval', async () => {
    await start({ meta });
    const patient = (clientId: string) => durable(clientId, { sessionExpiryInterval: 604_800 });
    const first = await broker.connect(patient('x'));
    const atFirst = await kept();
    first.link.cut();
    await broker.advance('4m');
    const second = await broker.connect(patient('x'));
    await broker.advance('4m');
    const leftAtMs = broker.clock.wallTime();
    second.link.cut();
    await broker.advance('4m');
    expect(await kept()).toEqual(atFirst);
    await broker.advance('1m');
    expect((await kept())?.record.offlineSinceMs).toBe(leftAtMs);
  });

  it('is written at shutdown if it is still deferred', async () => {
    await start({ meta });
    (await broker.connect(durable('x'))).link.cut();
    await broker.idle();
    await broker.close();
    expect((await kept())?.record.offlineSinceMs).toBeDefined();
  });

  it('may be lost in a crash without harm to the session', async () => {
    await start();
    const client = await broker.connect(durable('x'));
    await client.subscribe('t');
    client.link.cut();
    await broker.idle();
    await broker.kill();
    await broker.advance('99s');
    expect((await broker.connect(durable('x'))).connack.sessionPresent).toBe(true);
  });

  it('is written in the background after a start that finds the client recorded as connected', async () => {
    await start({ meta });
    await broker.connect(durable('x'));
    await broker.kill();
    expect((await kept())?.record.offlineSinceMs).toBeUndefined();
    await broker.advance('1s');
    expect((await kept())?.record.offlineSinceMs).toBeDefined();
  });

  it('is written immediately together with other session changes', async () => {
    await start({ meta });
    const client = await broker.connect(durable('x'));
    client.disconnect({ reasonCode: 0, properties: { sessionExpiryInterval: 50 } });
    await client.closed;
    await broker.idle();
    expect((await kept())?.record.expirySeconds).toBe(50);
  });
});

describe('Retained messages for a persistent session', () => {
  it('are pending even if they were being stored while it subscribed', async () => {
    await start();
    const publisher = await broker.connect();
    const client = await broker.connect(durable('x'));
    const release = broker.holdAppends();
    publisher.publish({ topicName: 'r', payload: 'late', qos: 1, retain: true });
    await broker.idle();
    client.subscribe('r', { qos: 1 }).catch(() => {});
    await broker.idle();
    release();
    await broker.idle();
    expect(payloads(client)).toEqual(['late']);
    await broker.kill();
    const again = await broker.connect(durable('x'));
    await broker.idle();
    expect(payloads(again)).toEqual(['late']);
  });
});

describe('A QoS 2 packet id', () => {
  it('is free after PUBCOMP, however often PUBREL was sent', async () => {
    await start();
    const seen = await broker.connect(durable('seen'));
    await seen.subscribe('t', { qos: 2 });
    const publisher = await broker.connect(durable('x'));
    const send = async (payload: string) => {
      publisher.publish({ topicName: 't', payload, qos: 2, packetId: 7 });
      await broker.idle();
    };
    await send('first');
    const release = broker.holdAppends();
    publisher.ack(PacketType.pubrel, 7);
    await broker.idle();
    publisher.ack(PacketType.pubrel, 7);
    release();
    await broker.idle();
    await send('second');
    expect(payloads(seen)).toEqual(['first', 'second']);
  });

  it('is recognized after a crash even if its message was trimmed before it was retained', async () => {
    const clock = new ManualClock();
    let kept: Promise<void> | undefined;
    class SlowRetained extends MemoryShardStorage {
      protected override async _append(...given: Parameters<MemoryShardStorage['_append']>) {
        if (given[0].endsWith('/retained')) await kept;
        return super._append(...given);
      }
    }
    await start({ storage: new SlowRetained({ clock }), engine: { trimIntervalMs: 1000 } });
    const seen = await broker.connect(durable('seen', { sessionExpiryInterval: 1000 }));
    await seen.subscribe('t', { qos: 1 });
    const publisher = await broker.connect(durable('x', { sessionExpiryInterval: 1000 }));
    kept = new Promise(() => {});
    const fields = { topicName: 't', payload: 'once', qos: 2, retain: true, packetId: 7 } as const;
    publisher.publish(fields);
    await broker.idle();
    for (const packet of seen.take()) if (packet.type === 'publish') seen.puback(packet.packetId);
    await broker.advance('5s'); // the message is fully delivered, so it is trimmed
    kept = undefined;
    await broker.kill();
    const again = await broker.connect(durable('seen', { sessionExpiryInterval: 1000 }));
    (await broker.connect(durable('x', { sessionExpiryInterval: 1000 }))).publish({ ...fields, dup: true });
    await broker.idle();
    expect(payloads(again)).toEqual([]);
  });
});

describe('A will', () => {
  // [MQTT-3.1.2-10]
  it.each([
    ['normalDisconnection', []],
    ['disconnectWithWill', ['dead']],
    ['unspecifiedError', ['dead']],
    ['administrativeAction', ['dead']],
  ] as const)('is discarded only by a normal DISCONNECT: %s', async (reason, expected) => {
    await start();
    const seen = await watcher();
    const client = await broker.connect({ will: will('dead') });
    client.disconnect({ reasonCode: ReasonCode[reason] });
    await broker.idle();
    expect(payloads(seen)).toEqual(expected);
  });

  it('is published for each session of a client id, also within a millisecond or after the clock was set back', async () => {
    await start();
    const seen = await broker.connect(durable('seen'));
    await seen.subscribe('wills', { qos: 1 });
    const lose = async (payload: string) => {
      const client = await broker.connect({ clientId: 'x', will: will(payload) });
      client.link.cut();
      await broker.idle();
    };
    await lose('one');
    await lose('two');
    await broker.restart();
    const { clock } = broker;
    const wallTime = clock.wallTime.bind(clock);
    clock.wallTime = () => wallTime() - 3_600_000;
    await lose('three');
    const back = await broker.connect(durable('seen'));
    await broker.idle();
    expect(payloads(back)).toEqual(['one', 'two', 'three']);
  });

  it('is routed like a message of its client', async () => {
    // biome-ignore lint/suspicious/noTemplateCurlyInString: a rewrite rule
    await start({ rewrite: ['publish old/# -> new/${1}'] });
    const seen = await watcher('new/#');
    const client = await broker.connect({ will: { ...will('dead'), topicName: 'old/status' } });
    client.link.cut();
    await broker.idle();
    expect(payloads(seen)).toEqual(['dead']);
  });

  // [MQTT-3.2.2-12]
  it('causes its client to be refused if an equivalent message would be rejected', async () => {
    await start({ engine: { maximumQoS: 0 } });
    const connect = (fields: object) => broker.open().connect({ will: { ...will('dead'), qos: 0, ...fields } });
    expect((await connect({ qos: 1 })).reasonCode).toBe(ReasonCode.qosNotSupported); // [MQTT-3.2.2-12]
    expect((await connect({ topicName: 'a/'.repeat(300) })).reasonCode).toBe(ReasonCode.topicNameInvalid);
    expect((await connect({})).reasonCode).toBe(ReasonCode.success);
  });
});

describe('Receive Maximum', () => {
  // [MQTT-3.3.4-9]
  it('applies to a client that reconnects with incomplete handshakes', async () => {
    await start();
    const publisher = await broker.connect();
    const first = await broker.connect(durable('x', { receiveMaximum: 2 }));
    await first.subscribe('t', { qos: 2 });
    for (let i = 0; i < 8; i++) publisher.publish({ topicName: 't', payload: `${i}`, qos: 2 });
    await broker.idle();
    for (const packet of [...first.pending])
      if (packet.type === 'publish') first.ack(PacketType.pubrec, packet.packetId);
    await broker.idle();
    first.link.cut();
    const second = await broker.connect(durable('x', { receiveMaximum: 2 }));
    await broker.idle();
    const unacknowledged = () => second.pending.filter(({ type }) => type === 'publish').length;
    expect(unacknowledged()).toBe(0); // two handshakes are in progress
    for (const packet of [...second.pending])
      if (packet.type === 'pubrel') second.ack(PacketType.pubcomp, packet.packetId);
    await broker.idle();
    expect(unacknowledged()).toBe(2);
  });

  it('is per connection for a publisher too', async () => {
    await start({ engine: { receiveMaximum: 3 } });
    const send = (client: TestClient, from: number) => {
      for (let packetId = from; packetId < from + 3; packetId++)
        client.publish({ topicName: 't', payload: `${packetId}`, qos: 2, packetId });
    };
    const first = await broker.connect(durable('x'));
    send(first, 1);
    await broker.idle();
    first.link.cut();
    const second = await broker.connect(durable('x'));
    for (const packetId of [1, 2, 3]) second.ack(PacketType.pubrel, packetId);
    send(second, 4);
    await broker.idle();
    expect(second.isOpen).toBe(true);
    send(second, 7); // the next three have not been answered with PUBCOMP
    await broker.idle();
    expect(second.pending.at(-1)).toMatchObject({ type: 'disconnect', reasonCode: ReasonCode.receiveMaximumExceeded });
  });
});

describe('The expiry interval of a message', () => {
  // [MQTT-3.3.2-5]
  it('elapses while it waits for a member of its group', async () => {
    await start();
    const publisher = await broker.connect();
    const publish = (payload: string, messageExpiryInterval: number) =>
      publisher.publish({ topicName: 't', payload, qos: 1, properties: { messageExpiryInterval } });
    const member = await broker.connect({ properties: { receiveMaximum: 1 } });
    await member.subscribe('$share/g/t', { qos: 1 });
    publish('taken', 5);
    publish('too late', 5);
    publish('in time', 60);
    await broker.advance('30s');
    const [taken] = member.pending;
    expect(taken).toMatchObject({ payload: Buffer.from('taken') });
    const next = await broker.connect();
    await next.subscribe('$share/g/t', { qos: 1 });
    member.link.cut();
    await broker.idle();
    const received = next.pending.map(
      (packet) => packet.type === 'publish' && [`${packet.payload}`, packet.properties],
    );
    expect(received).toEqual([['in time', { messageExpiryInterval: 30 }]]);
  });

  it('elapses while it is stored', async () => {
    await start({ engine: { streams: ['all t'] } });
    const seen = await broker.connect(durable('seen'));
    await seen.subscribe('t', { qos: 1 });
    const replay = await broker.connect();
    await replay.subscribe('$replay/earliest/t', { qos: 1 });
    const publisher = await broker.connect();
    const release = broker.holdAppends();
    for (const seconds of [5, 30])
      publisher.publish({
        topicName: 't',
        payload: `${seconds}`,
        qos: 1,
        properties: { messageExpiryInterval: seconds },
      });
    await broker.advance('20s');
    release();
    await broker.idle();
    expect(seen.pending).toMatchObject([{ payload: Buffer.from('30'), properties: { messageExpiryInterval: 10 } }]);
    expect(payloads(replay)).toEqual(['30']);
  });
});
