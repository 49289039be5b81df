// Bans in the metadata, and automatic bans of flapping clients.

import { describe, expect, it } from '@jest/globals';
import { MetaError } from '@robustmq/meta-raft/client';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { BanList } from '../../src/access/ban-list.js';
import { type Ban, BanStore } from '../../src/access/index.js';
import { ReasonCode } from '../../src/index.js';
import { TestBroker, type TestBrokerOptions } from '../../src/testing/index.js';

const at = (address: string) => ({ address, port: 1, scope: 'loopback' }) as const;

async function start(options: Partial<TestBrokerOptions> = {}) {
  const clock = new ManualClock();
  const meta = createMemoryMeta({ clock });
  const lines: string[] = [];
  const keep = (_fields: object, message: string): void => {
    lines.push(message);
  };
  const logger = { ...nullLogger, info: keep, warn: keep, error: keep, child: () => logger };
  const broker = await TestBroker.start({ meta, logger: logger as never, ...options });
  const store = new BanStore(meta, broker.clock);
  const connect = async (clientId: string, options: { username?: string; address?: string; version?: 4 | 5 } = {}) => {
    const { username, address = 'memory', version = 5 } = options;
    const client = broker.open({ version, peer: at(address) });
    const connack = await client.connect({ clientId, ...(username === undefined ? {} : { username, password: 'x' }) });
    return Object.assign(client, { reasonCode: connack.reasonCode });
  };
  return { broker, meta, store, lines, connect, [Symbol.asyncDispose]: () => broker.close() };
}

const ban = (kind: Ban['kind'], value: string, untilMs?: number): Ban => ({ kind, value, untilMs, reason: 'spam' });

describe('A ban', () => {
  it('refuses a client by its id, its user name, its address and its network: 0x8A, and 5 in MQTT 3', async () => {
    await using started = await start();
    const { store, broker, connect, lines } = started;
    await store.add(ban('client', 'bad'));
    await store.add(ban('user', 'eve'));
    await store.add(ban('address', '192.0.2.7'));
    await store.add(ban('address', '10.0.0.0/8'));
    await broker.idle();
    for (const version of [4, 5] as const) {
      const refused = version === 5 ? ReasonCode.banned : ReasonCode.notAuthorized;
      const codes = [
        await connect('bad', { version }),
        await connect('c', { version, username: 'eve' }),
        await connect('c', { version, address: '192.0.2.7' }),
        await connect('c', { version, address: '::ffff:10.1.2.3' }),
        await connect('c', { version, address: '192.0.2.8', username: 'bad' }),
      ].map(({ reasonCode }) => reasonCode);
      expect(codes).toEqual([refused, refused, refused, refused, 0]);
    }
    expect(lines).toContain('a client was refused: banned by address: spam');
    expect(await store.list()).toEqual([
      ban('address', '10.0.0.0/8'),
      ban('address', '192.0.2.7'),
      ban('client', 'bad'),
      ban('user', 'eve'),
    ]);
    expect([await store.remove(ban('client', 'bad')), await store.remove(ban('client', 'bad'))]).toEqual([
      'removed',
      'unknown',
    ]);
    await broker.idle();
    expect((await connect('bad')).reasonCode).toBe(0);
  });

  it.each(['192.0.2.7', '192.0.2.0/24'])('of %s admits its clients again once it is removed', async (value) => {
    await using started = await start();
    const { store, broker, connect } = started;
    await store.add(ban('address', value));
    await broker.idle();
    expect((await connect('c', { address: '192.0.2.7' })).reasonCode).toBe(ReasonCode.banned);
    await store.remove(ban('address', value));
    await broker.idle();
    expect((await connect('c', { address: '192.0.2.7' })).reasonCode).toBe(0);
  });

  it('applies to the authenticated name, not only to the name in CONNECT', async () => {
    const authenticate = () => ({ kind: 'accepted', username: 'eve' }) as const;
    await using started = await start({ hooks: { authenticators: [{ authenticate }] } });
    const { store, broker, connect } = started;
    await store.add(ban('user', 'eve'));
    await broker.idle();
    expect((await connect('c', { username: 'token' })).reasonCode).toBe(ReasonCode.banned);
  });

  it('disconnects connected clients: 0x98, and a closed socket in MQTT 3', async () => {
    await using started = await start();
    const { store, broker, connect } = started;
    const [bad, old, good] = [await connect('bad'), await connect('old', { version: 4 }), await connect('good')];
    await store.add(ban('client', 'bad'));
    await store.add(ban('client', 'old'));
    await broker.idle();
    expect((await bad.receive('disconnect')).reasonCode).toBe(ReasonCode.administrativeAction);
    await Promise.all([bad.closed, old.closed]);
    expect(good.isOpen).toBe(true);
  });

  it('expires, and is then removed from the metadata', async () => {
    await using started = await start();
    const { store, broker, connect, meta } = started;
    await store.add(ban('client', 'bad', broker.clock.wallTime() + 60_000));
    await store.add(ban('address', '10.0.0.0/8', broker.clock.wallTime() + 60_000));
    await broker.idle();
    expect((await connect('bad')).reasonCode).toBe(ReasonCode.banned);
    await broker.advance('59s');
    expect((await connect('bad')).reasonCode).toBe(ReasonCode.banned);
    await broker.advance('2s');
    expect((await connect('bad', { address: '10.0.0.1' })).reasonCode).toBe(0);
    expect(await store.list()).toEqual([]);
    expect((await store.listIncludingExpired()).map(({ value }) => value)).toEqual(['10.0.0.0/8', 'bad']);
    const { kvs } = await meta.range({ prefix: 'mqtt/default/bans/' });
    expect(kvs.map(({ lease }) => typeof lease)).toEqual(['string', 'string']); // it expires with its lease
  });

  it('lasts for its duration on every node, regardless of clock skew to its writer', async () => {
    for (const aheadMs of [600_000, 0, -600_000]) {
      await using started = await start();
      const { meta, broker, connect } = started;
      const operatorClock = new ManualClock({ wallTimeMs: broker.clock.wallTime() - aheadMs });
      const here = await connect('bad');
      const store = new BanStore(meta, operatorClock);
      await store.add(ban('client', 'bad', operatorClock.wallTime() + 3_000));
      await store.add(ban('address', '10.0.0.0/8', operatorClock.wallTime() + 3_000));
      await broker.idle();
      expect(here.isOpen).toBe(false);
      await broker.advance('2900ms');
      expect((await connect('bad')).reasonCode).toBe(ReasonCode.banned);
      expect((await connect('good', { address: '10.0.0.1' })).reasonCode).toBe(ReasonCode.banned);
      await broker.advance('200ms');
      expect((await connect('bad', { address: '10.0.0.1' })).reasonCode).toBe(0);
    }
  });

  it('that a broker loads at startup keeps its end time, and lasts no longer than its duration', async () => {
    await using started = await start();
    const { store, meta, broker, connect } = started;
    await store.add(ban('client', 'bad', broker.clock.wallTime() + 60_000));
    const aheadOfBroker = new ManualClock({ wallTimeMs: broker.clock.wallTime() + 600_000 });
    const storeAhead = new BanStore(meta, aheadOfBroker);
    await storeAhead.add(ban('client', 'worse', aheadOfBroker.wallTime() + 60_000));
    await broker.advance('30s');
    await broker.restart();
    expect((await connect('bad')).reasonCode).toBe(ReasonCode.banned);
    await broker.advance('31s');
    expect((await connect('bad')).reasonCode).toBe(0);
    expect((await connect('worse')).reasonCode).toBe(ReasonCode.banned);
    await broker.advance('30s');
    expect((await connect('worse')).reasonCode).toBe(0);
  });

  it('is compatible with earlier versions in both directions, including its end time', async () => {
    await using started = await start();
    const { store, meta, broker, connect } = started;
    const until = broker.clock.wallTime() + 60_000;
    await store.add(ban('client', 'bad', until));
    const { kvs } = await meta.range({ prefix: 'mqtt/default/bans/' });
    expect(kvs.map(({ value }) => JSON.parse(value.toString()))).toEqual([{ until, forMs: 60_000, reason: 'spam' }]);
    await meta.put('mqtt/default/bans/client/old', Buffer.from(JSON.stringify({ until, reason: 'spam' })));
    await broker.idle();
    expect((await connect('old')).reasonCode).toBe(ReasonCode.banned);
    await broker.advance('61s');
    expect((await connect('old')).reasonCode).toBe(0);
  });

  it('survives a restart', async () => {
    await using started = await start();
    const { store, broker, connect } = started;
    await store.add(ban('client', 'bad'));
    await broker.restart();
    expect((await connect('bad')).reasonCode).toBe(ReasonCode.banned);
  });

  it('that is unreadable is permanent; a ban with an invalid subject is logged', async () => {
    await using started = await start();
    const { meta, broker, connect, lines } = started;
    await meta.put('mqtt/default/bans/client/bad', Buffer.from('{"until":'));
    await meta.put('mqtt/default/bans/address/everywhere', Buffer.from('{}'));
    await broker.idle();
    expect((await connect('bad')).reasonCode).toBe(ReasonCode.banned);
    expect(lines).toContain('a ban in the metadata has an invalid subject; ignored');
  });

  it('that can match no client, or has expired, is rejected', async () => {
    const clock = new ManualClock();
    const store = new BanStore(createMemoryMeta({ clock }), clock);
    for (const wrong of [
      ban('client', ''),
      ban('client', 'a\n'),
      ban('client', 'a\ud800'),
      ban('user', 'x'.repeat(1025)),
      ban('address', '10.0.0.0/33'),
      ban('address', 'example.org'),
      ban('client', 'a', clock.wallTime()),
      { ...ban('client', 'a'), reason: 'two\nlines' },
    ]) {
      await expect(store.add(wrong)).rejects.toMatchObject({ code: 'INVALID_OPTION' });
    }
  });
});

describe('A client that flaps', () => {
  const flapping = { disconnectsMax: 3, windowMs: 60_000, banMs: 120_000 };

  it('is banned for a time, on every node, and an operator can lift it', async () => {
    await using started = await start({ flapping });
    const { broker, connect, store, lines } = started;
    const flap = async (clientId: string, times: number) => {
      for (let i = 0; i < times; i++) {
        const client = await connect(clientId);
        expect(client.reasonCode).toBe(0);
        if (i % 2 === 0) client.link.cut();
        else client.disconnect();
        await broker.idle();
      }
    };
    await flap('restless', 4);
    expect((await connect('restless')).reasonCode).toBe(ReasonCode.banned);
    expect((await connect('other')).reasonCode).toBe(0);
    expect(lines).toContain('a client reconnects too often and is banned');
    expect(await store.list()).toEqual([
      expect.objectContaining({ kind: 'client', value: 'restless', reason: expect.stringContaining('flapping') }),
    ]);
    await store.remove({ kind: 'client', value: 'restless' });
    await broker.idle();
    await flap('restless', 3);
    await broker.advance('61s'); // a new window
    await flap('restless', 3);
    await flap('slow', 3);
    expect((await connect('slow')).reasonCode).toBe(0);
  });

  it('can be listed and unbanned by an operator, however many there are, once the metadata responds', async () => {
    await using started = await start({ flapping: { ...flapping, disconnectsMax: 1 } });
    const { broker, connect, meta, store, lines } = started;
    const ids = Array.from({ length: 40 }, (_, i) => `c${i}`).sort();
    const grantLease = meta.grantLease.bind(meta);
    meta.grantLease = () => Promise.reject(new MetaError('UNAVAILABLE', 'no majority'));
    for (let times = 0; times < 2; times++) {
      const clients = await Promise.all(ids.map((id) => connect(id)));
      for (const { link } of clients) link.cut();
      await broker.idle();
    }
    expect(await store.list()).toEqual([]);
    expect(lines).toContain('a ban applies on this node only: the metadata write failed');
    meta.grantLease = grantLease;
    await store.add({ kind: 'client', value: 'c7', untilMs: undefined, reason: 'sold' });
    await broker.advance('6s');
    expect((await store.list()).map(({ value }) => value)).toEqual(ids);
    expect((await store.list()).filter(({ untilMs }) => untilMs === undefined)).toMatchObject([{ value: 'c7' }]);
    await store.remove({ kind: 'client', value: 'c39' });
    await broker.idle();
    expect((await connect('c39')).reasonCode).toBe(0);
  });

  it('is admitted again when the ban expires', async () => {
    await using started = await start({ flapping: { ...flapping, disconnectsMax: 1 } });
    const { broker, connect } = started;
    for (let i = 0; i < 2; i++) {
      (await connect('restless')).link.cut();
      await broker.idle();
    }
    expect((await connect('restless')).reasonCode).toBe(ReasonCode.banned);
    await broker.advance('121s');
    expect((await connect('restless')).reasonCode).toBe(0);
  });

  // [attack 22]
  it('may be two clients with one id that take over from each other (attack 22): both are banned', async () => {
    await using started = await start({ flapping });
    const { broker, connect } = started;
    for (let i = 0; i < 4; i++) await connect('same');
    const last = await connect('same'); // the fourth takeover is one too many
    await broker.idle();
    expect(last.isOpen).toBe(false);
    expect((await connect('same')).reasonCode).toBe(ReasonCode.banned);
  });

  it('is counted only when admitted, so an unauthenticated client cannot get another one banned', async () => {
    const auth = { anonymous: 'nowhere' } as const;
    await using started = await start({ flapping, auth });
    const { connect, store } = started;
    for (let i = 0; i < 10; i++) expect((await connect('victim')).reasonCode).toBe(ReasonCode.notAuthorized);
    expect(await store.list()).toEqual([]);
  });

  it('is not banned by default', async () => {
    await using started = await start();
    const { connect, broker } = started;
    for (let i = 0; i < 30; i++) {
      (await connect('busy')).disconnect();
      await broker.idle();
    }
    expect((await connect('busy')).reasonCode).toBe(0);
    for (const wrong of [{ disconnectsMax: -1 }, { windowMs: 1 }, { banMs: 1 }]) {
      await expect(start({ flapping: wrong })).rejects.toMatchObject({ code: 'INVALID_OPTION' });
    }
  });

  it('costs bounded memory, however many there are', () => {
    const list = new BanList(new ManualClock(), nullLogger);
    for (let i = 0; i < 20_000; i++) list.addOwn(ban('client', `c${i}`));
    expect(list.size).toBe(16_384);
  });
});
