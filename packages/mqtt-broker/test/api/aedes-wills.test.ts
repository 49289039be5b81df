// Wills that authorizePublish changes, in a program that separates tenants by a topic prefix.

import { once } from 'node:events';
import { describe, expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { systemClock as clock } from '@robustmq/stdx/clock';
import { MemoryShardStorage, MemoryShards } from '@robustmq/storage-adapter';
import type { IClientOptions } from 'mqtt';
import type { Aedes, AedesOptions } from '../../src/aedes.js';
import { connect, open, start as startAedes } from '../support/aedes-fixture.js';
import { nextEvent } from '../support/next-event.js';

type Handler = NonNullable<AedesOptions['authorizePublish']>;

/** The tests end a session by connecting as another tenant. */
const start: typeof startAedes = (options) =>
  startAedes({ ...options, auth: { ...options?.auth, sessionTakeover: 'any' } });

const WILL = { topic: 'door', payload: Buffer.from('off'), qos: 1 } as const;
const DEVICE: IClientOptions = { clientId: 'device', username: 'north', will: WILL };
const DELAYED: IClientOptions = {
  ...DEVICE,
  protocolVersion: 5,
  properties: { sessionExpiryInterval: 3600 },
  will: { ...WILL, properties: { willDelayInterval: 3600 } },
};

const authenticate: NonNullable<AedesOptions['authenticate']> = (client, tenant, _password, done) => {
  Object.assign(client, { tenant });
  done(null, true);
};
/** Throws if there is no client. */
const prefix: Handler = (client, packet, done) => {
  packet.topic = `${Reflect.get(client as object, 'tenant')}/${packet.topic}`;
  done(null);
};
const stamp: Handler = (_client, packet, done) => done(void Object.assign(packet, { payload: 'stamped' }));
const restamp: Handler = (_client, packet, done) => done(void Object.assign(packet, { payload: 'restamped' }));
const both =
  (first: Handler, second: Handler): Handler =>
  (client, packet, done) =>
    first(client, packet, () => second(client, packet, done));
const allow: Handler = (_client, _packet, done) => done(null);
const deny: Handler = (_client, _packet, done) => done(new Error('no'));
const fail: Handler = () => {
  throw new Error('a bug');
};
const moveTo =
  (topic: string): Handler =>
  (_client, packet, done) =>
    done(void Object.assign(packet, { topic }));
const later =
  (handler: Handler): Handler =>
  async (...values) => {
    await Promise.resolve();
    handler(...values);
  };

async function lose(aedes: Aedes, options: IClientOptions): Promise<void> {
  (await connect(aedes, options)).stream.destroy();
  await once(aedes, 'clientDisconnect');
}

/** Ends the device's session as another tenant, and returns the messages that this publishes. */
async function willsOf(aedes: Aedes): Promise<string[]> {
  const seen: string[] = [];
  aedes.subscribe('#', ({ topic, payload }) => seen.push(`${topic} ${payload}`));
  await connect(aedes, { clientId: 'device', username: 'south' });
  await aedes.broker.publish({ topicName: 'door', payload: 'end', qos: 1 });
  return seen.filter((one) => one !== 'door end');
}

describe.each([
  ['A will', DEVICE],
  ['A delayed will', DELAYED],
])('%s', (_, device) => {
  it.each<[string, Handler, Handler, string[]]>([
    ['is changed once', prefix, prefix, ['north/door off']],
    ['is changed by an asynchronous handler', later(prefix), later(prefix), ['north/door off']],
    ['keeps the change of CONNECT', prefix, moveTo('other'), ['north/door off']],
    ['takes a change that is made only when it is due', allow, prefix, ['north/door off']],
    ['keeps the payload of CONNECT', stamp, allow, ['door stamped']],
    ['takes a later topic if only its payload was changed', stamp, prefix, ['north/door off']],
    ['takes a later payload', stamp, restamp, ['door restamped']],
    [
      'takes a later payload for the same new topic',
      both(prefix, stamp),
      both(prefix, restamp),
      ['north/door restamped'],
    ],
    ['ignores a later payload for its original topic', prefix, restamp, ['north/door off']],
    ['ignores a later payload for another topic', prefix, both(moveTo('south/door'), restamp), ['north/door off']],
    ['ignores an asynchronous later payload', stamp, later(restamp), ['door stamped']],
    ['is withheld by a denial', prefix, deny, []],
    ['keeps the asynchronous verdict of CONNECT', later(prefix), later(deny), ['north/door off']],
    ['is withheld by an exception', prefix, fail, []],
    ['that is allowed only when due takes that change', deny, prefix, ['north/door off']],
    ['that was denied waits for an asynchronous permission', deny, later(prefix), ['north/door off']],
    ['that was denied waits for an asynchronous denial', deny, later(deny), []],
    ['with an invalid change is withheld', moveTo('#'), moveTo('#'), []],
    ['is withheld if the rules deny the change of CONNECT', moveTo('secret'), allow, []],
    ['is withheld if the rules deny the later change', deny, moveTo('secret'), []],
  ])('%s', async (_name, atConnect, whenDue, published) => {
    const auth = { acl: { rules: ['deny publish secret', 'allow all #'] } };
    const aedes = await start({ authenticate, authorizePublish: atConnect, auth });
    await (device === DELAYED ? lose : connect)(aedes, device);
    aedes.authorizePublish = whenDue;
    expect(await willsOf(aedes)).toEqual(published);
  });
});

describe.each([true, false])('With clean = %s, a will', (clean) => {
  const close = (aedes: Aedes) => aedes[Symbol.asyncDispose]();

  function record(aedes: Aedes): string[] {
    const topics: string[] = [];
    aedes.on('publish', ({ topic }) => topic.endsWith('door') && topics.push(topic));
    return topics;
  }

  it.each(['loss', 'takeover', 'shutdown', 'DISCONNECT'])('is not judged after clientDisconnect (%s)', async (end) => {
    const calls: string[] = [];
    const aedes = await start({
      authorizePublish: (client, packet, done) => {
        calls.push('judged');
        (calls.includes('left') ? deny : allow)(client, packet, done);
      },
    });
    aedes.once('clientDisconnect', () => calls.push('left'));
    const [topics, left] = [record(aedes), new Promise((resolve) => aedes.once('clientDisconnect', resolve))];
    const device = await connect(aedes, { ...DEVICE, clean });
    if (end === 'loss') device.stream.destroy();
    if (end === 'takeover') await connect(aedes, { clientId: 'device', clean });
    if (end === 'DISCONNECT') device.end();
    if (end !== 'shutdown') await left;
    await close(aedes);
    expect([calls, topics]).toEqual(
      end === 'DISCONNECT' ? [['judged', 'left'], []] : [['judged', 'judged', 'left'], ['door']],
    );
  });

  it('is published if an asynchronous permission arrives during shutdown', async () => {
    const aedes = await start({ authenticate, authorizePublish: deny });
    const topics = record(aedes);
    await connect(aedes, { ...DEVICE, clean });
    aedes.authorizePublish = (...values) => void setTimeout(prefix, 20, ...values); // a database's latency
    await close(aedes);
    expect(topics).toEqual(['north/door']);
  });
});

it('the event publish names the client of a changed will', async () => {
  const aedes = await start({ authenticate, authorizePublish: prefix });
  const published = new Promise((resolve) =>
    aedes.on('publish', ({ topic }, client) => topic.endsWith('door') && resolve(`${topic} ${client?.id}`)),
  );
  await lose(aedes, DEVICE);
  expect(await published).toBe('north/door device');
});

it('client.will has the will while its client is connected, and identifies it in authorizePublish', async () => {
  const isWill: boolean[] = [];
  const aedes = await start({
    authorizePublish: (client, packet, done) => done(void isWill.push(packet === Object(client).will)),
  });
  await (await connect(aedes, DEVICE)).publishAsync('door', 'on', { qos: 1 });
  const client = aedes.clients['device'];
  expect(Object({ ...client }).will).toMatchObject(WILL);
  await willsOf(aedes);
  expect([isWill, Object(client).will]).toEqual([[true, false, true], undefined]);
});

it('an asynchronous denial at CONNECT refuses the client', async () => {
  const aedes = await start({ authorizePublish: later(deny) });
  expect(await nextEvent(open(aedes, DEVICE), 'error')).toMatchObject([{ code: 5 }]);
});

describe('A stored will without its client', () => {
  function onOneStorage(): (authorizePublish: Handler | undefined, more?: AedesOptions) => Promise<Aedes> {
    const meta = createMemoryMeta({ clock });
    const shards = new MemoryShards();
    return (authorizePublish, more) => {
      const stores = { storage: new MemoryShardStorage({ clock, shards }), meta: meta.connect() };
      return start({ ...stores, authenticate, ...(authorizePublish && { authorizePublish }), ...more });
    };
  }

  async function afterRestart(atConnect: Handler | undefined, whenDue: Handler | undefined): Promise<string[]> {
    const run = onOneStorage();
    const first = await run(atConnect);
    await lose(first, DELAYED);
    await first[Symbol.asyncDispose]();
    return await willsOf(await run(whenDue));
  }

  it.each<[string, Handler | undefined, Handler | undefined, string[]]>([
    ['survives a handler that needs the client', prefix, prefix, ['north/door off']],
    ['survives a handler that rejects', prefix, later(prefix), ['north/door off']],
    ['takes no further change', allow, moveTo('other'), ['door off']],
    ['is withheld by an explicit denial', prefix, deny, []],
    ['keeps its change before a handler is assigned', prefix, undefined, ['north/door off']],
    ['stays denied before a handler is assigned', deny, undefined, []],
    ['stays denied if the handler throws', deny, prefix, []],
    ['that is allowed only now takes that change', deny, moveTo('other'), ['other off']],
    ['without a verdict, as from release 0.10, takes the change', undefined, later(moveTo('other')), ['other off']],
    ['without a verdict is withheld if the handler fails', undefined, later(prefix), []],
  ])('%s', async (_, atConnect, whenDue, published) => {
    expect(await afterRestart(atConnect, whenDue)).toEqual(published);
  });

  it('is judged as it was sent, even if the handler changes its payload in place', async () => {
    const judged: string[] = [];
    const handler: Handler = (client, packet, done) => {
      judged.push(`${packet.topic} ${packet.payload}`);
      (packet.payload as Buffer).reverse();
      prefix(client, packet, done);
    };
    expect([await afterRestart(handler, handler), judged]).toEqual([['north/door ffo'], ['door off', 'door off']]);
  });

  it('is published by a peer with its change', async () => {
    const run = onOneStorage();
    const join = (nodeId: number) =>
      run(prefix, { cluster: { nodeId, address: `127.0.0.${nodeId}:17655`, secret: 'of all' } });
    const [first, second] = [await join(1), await join(2)];
    await lose(first, DELAYED);
    await first[Symbol.asyncDispose]();
    expect(await willsOf(second)).toEqual(['north/door off']);
  });
});
