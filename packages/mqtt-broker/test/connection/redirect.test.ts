// Redirecting clients to another server.

import { describe, expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import type { Redirect } from '../../src/connection/server-redirect.js';
import { ReasonCode } from '../../src/index.js';
import { TestBroker, type TestBrokerOptions } from '../../src/testing/index.js';

const start = (options: Partial<TestBrokerOptions> = {}) => TestBroker.start({ meta: createMemoryMeta(), ...options });

describe('A connecting client', () => {
  it('is redirected: 0x9C and 0x9D with the server reference, 3 in MQTT 3', async () => {
    const answers: Record<string, Redirect> = {
      once: { kind: 'now', serverReference: 'b:1883' },
      moved: { kind: 'always', serverReference: 'c:1883 d:1883' },
      lost: { kind: 'now' },
    };
    await using broker = await start({ hooks: { redirect: async ({ clientId }) => answers[clientId] } });
    const connect = (clientId: string, version: 4 | 5 = 5) => broker.open({ version }).connect({ clientId });
    const once = await connect('once');
    expect(once).toMatchObject({ reasonCode: 0x9c, properties: { serverReference: 'b:1883' } });
    expect(await connect('moved')).toMatchObject({
      reasonCode: 0x9d,
      properties: { serverReference: 'c:1883 d:1883' },
    });
    expect((await connect('lost')).properties?.serverReference).toBeUndefined();
    expect((await connect('once', 4)).reasonCode).toBe(ReasonCode.serverUnavailable);
    expect((await connect('stays')).reasonCode).toBe(0);
  });

  it('is identified by its authenticated name, and keeps its session for the other server', async () => {
    const asked: (string | undefined)[] = [];
    let home: Redirect | undefined;
    const hooks = {
      authenticators: [{ authenticate: () => ({ kind: 'accepted', username: 'ann' }) as const }],
      redirect: ({ username }: { username: string | undefined }) => {
        asked.push(username);
        return home;
      },
    };
    await using broker = await start({ hooks });
    const durable = { clientId: 'd', cleanStart: false, username: 'x', properties: { sessionExpiryInterval: 60 } };
    const first = await broker.connect(durable);
    await first.subscribe('t', { qos: 1 });
    home = { kind: 'now', serverReference: 'b' };
    expect((await broker.open().connect({ ...durable, cleanStart: true })).reasonCode).toBe(0x9c);
    expect(first.isOpen).toBe(true); // nothing was taken over, nothing discarded
    home = undefined;
    expect((await broker.connect(durable)).connack.sessionPresent).toBe(true);
    expect(asked).toEqual(['ann', 'ann', 'ann']);
  });

  it('is refused when the hook fails', async () => {
    const redirect = () => {
      throw new RangeError('broken');
    };
    await using broker = await start({ hooks: { redirect } });
    await expect(broker.open().connect()).rejects.toThrow(/closed/);
  });

  it.each([
    ['no', false],
    ['nothing of known form', { kind: 'later' }],
    ['a URL', { kind: 'now', serverReference: new URL('mqtt://b:1883') }],
    ['more than fits a packet', { kind: 'now', serverReference: 'b'.repeat(65_536) }],
  ])('is refused, and not redirected, when the hook returns %s', async (_, answer) => {
    const redirect = () => answer as Redirect; // as in untyped JavaScript
    await using broker = await start({ hooks: { redirect } });
    await expect(broker.open().connect()).rejects.toThrow(/closed/);
  });

  it('is refused when the hook times out', async () => {
    const redirect = () => new Promise<undefined>(() => {});
    await using broker = await start({ hooks: { redirect }, limits: { permissionTimeoutMs: 1000 } });
    const client = broker.open();
    client.sendConnect();
    await broker.idle();
    await broker.advance('2s');
    expect(client.isOpen).toBe(false);
  });
});

describe('Connected clients', () => {
  it('that are selected are redirected with DISCONNECT', async () => {
    await using broker = await start();
    const [a, b, old] = [await broker.connect(), await broker.connect(), await broker.connect({ version: 4 })];
    const sent = broker.broker.redirectClients(({ clientId }) =>
      clientId === 'client-2' ? undefined : { kind: 'now', serverReference: 'b:1883' },
    );
    expect(sent).toBe(2);
    expect(await a.receive('disconnect')).toMatchObject({
      reasonCode: 0x9c,
      properties: { serverReference: 'b:1883' },
    });
    await Promise.all([a.closed, old.closed]);
    expect(b.isOpen).toBe(true);
  });

  it('stay connected if the application names no server', async () => {
    await using broker = await start();
    const client = await broker.connect();
    expect(() => broker.broker.redirectClients(() => false as never)).toThrow(/return undefined to keep the client/);
    expect(client.isOpen).toBe(true);
  });
});
