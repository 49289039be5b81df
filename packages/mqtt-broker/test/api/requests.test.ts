// request() and reply() of the embedded broker and of the client, with a manual clock.

import { afterEach, describe, expect, it, jest } from '@jest/globals';
import { at } from '@robustmq/stdx/at';
import type { Client, ConnectOptions } from '../../src/client/index.js';
import { FilterAnnouncer } from '../../src/cluster/filter-announcer.js';
import type { AedesHooks, Authorizer, Broker, DeliveredMessage, MqttError, Reply } from '../../src/index.js';
import { TestBroker, type TestBrokerOptions } from '../../src/testing/index.js';
import { connectTo, settled } from '../support/remote-client.js';

type Caller = Pick<Broker & Client, 'request' | 'reply' | 'work'> & { close(): Promise<void> };

const error = jest.fn();
const clients: Client[] = [];
let test: TestBroker;
/** The requests that the broker has accepted. */
let seen: DeliveredMessage[];

function watch(): void {
  test.broker.subscribe('rpc/#', (request) => seen.push(request));
}

async function start(options: TestBrokerOptions = {}): Promise<void> {
  error.mockClear();
  test = await TestBroker.start({ logger: { error }, ...options });
  seen = [];
  watch();
}

async function remote(options?: Partial<ConnectOptions>, brokerAt = () => test): Promise<Client> {
  const client = await connectTo(brokerAt, { logger: { error }, ...options });
  clients.push(client);
  return client;
}

afterEach(async () => {
  await settled(test, Promise.all(clients.splice(0).map((client) => client.close())));
  await test.close();
});

const asking = (payload: string) => ({ topicName: 'rpc/1', payload });
/** Resolves with the reply's text, or with the error. */
const outcome = (reply: Promise<Reply>): Promise<string | MqttError> =>
  reply.then(
    ({ payload }) => `${payload}`,
    (thrown) => thrown,
  );
const answer = (request: DeliveredMessage) => test.broker.reply(request, `${request.payload} done`);
const texts = (messages: readonly DeliveredMessage[]) => messages.map(({ payload }) => `${payload}`);
const labels = (count: number) => Array.from({ length: count }, (_, i) => `request ${i}`);

describe.each([
  ['the embedded broker', async (): Promise<Caller> => test.broker],
  ['the client', (): Promise<Caller> => remote()],
])('%s', (_, open) => {
  it('sends concurrent requests in order, and gives each its own reply', async () => {
    await start({ engine: { receiveMaximum: 16 } });
    const callers = [await open(), await remote()];
    const sent = callers.map((_caller, i) => labels(300).map((label) => `${i} ${label}`));
    const replies = callers.flatMap((caller, i) => at(sent, i).map((text) => outcome(caller.request(asking(text)))));
    await test.idle();
    expect(sent.map((_texts, i) => texts(seen).filter((text) => text.startsWith(`${i}`)))).toEqual(sent);
    expect(new Set(seen.map(({ properties }) => properties?.responseTopic)).size).toBe(2);
    await Promise.all(seen.toReversed().map(answer));
    expect(await Promise.all(replies)).toEqual(sent.flat().map((text) => `${text} done`));
  });

  it('ignores late, repeated, retained and uncorrelated messages on its response topic', async () => {
    await start();
    const caller = await open();
    const late = outcome(caller.request(asking('late'), { timeoutMs: 1000 }));
    const repeated = outcome(caller.request(asking('repeated')));
    await test.idle();
    await answer(at(seen, 1));
    await test.advance('1s');
    const own = outcome(caller.request(asking('own')));
    await test.idle();
    const { responseTopic: topicName = '', correlationData = Buffer.of() } = at(seen, 0).properties ?? {};
    await test.broker.publish({ topicName, payload: 'retained', retain: true, properties: { correlationData } });
    await test.broker.publish({ topicName, payload: 'uncorrelated' });
    for (const request of seen) await answer(request);
    expect(await Promise.all([late, repeated, own])).toMatchObject([
      { code: 'REQUEST_TIMEOUT' },
      'repeated done',
      'own done',
    ]);
  });

  it('times out with an unknown outcome, and its job expires in the queue', async () => {
    await start();
    await test.broker.queues.add('rpc', { filter: 'rpc/#' });
    const caller = await open();
    const ended = jest.fn();
    void outcome(caller.request({ ...asking('expires'), idempotencyKey: 'k' }, { timeoutMs: 9500 })).then(ended);
    const patient = outcome(caller.request(asking('waits')));
    await test.idle();
    await test.advance(9499);
    expect(ended).not.toHaveBeenCalled();
    await test.advance(1);
    expect(ended.mock.calls).toMatchObject([[{ code: 'REQUEST_TIMEOUT', next: 'unknown' }]]);
    await test.advance('1s');
    const ran: string[] = [];
    await caller.work('rpc', 'rpc/#', (job) => ran.push(`${job.payload}`) && caller.reply(job, 'done'));
    expect(await patient).toBe('done');
    expect({ ran, sent: texts(seen) }).toEqual({ ran: ['waits'], sent: ['expires', 'waits'] });
    expect(seen.map(({ properties }) => Object(properties).messageExpiryInterval)).toEqual([10, 30]);
  });

  it('copies what it is given, and replies with no property but the Correlation Data', async () => {
    await start();
    const caller = await open();
    const payload = Buffer.from('asked');
    const properties = { contentType: 'text/plain', userProperties: [['trace', '7']] } as const;
    const replied = caller.request({ topicName: 'rpc/1', payload, properties, qos: 0 });
    payload.fill('x');
    await test.idle();
    expect(seen).toMatchObject([{ payload: Buffer.from('asked'), properties, qos: 0 }]);
    payload.write('reply');
    void caller.reply(at(seen, 0), payload);
    payload.fill('y');
    const correlationData = at(seen, 0).properties?.correlationData;
    expect(await replied).toEqual({ payload: Buffer.from('reply'), properties: { correlationData } });
  });

  it('bounds the requests that wait, and has room again when they end', async () => {
    await start();
    const caller = await open();
    const request = () => outcome(caller.request({ topicName: 'nobody', payload: '', qos: 0 }, { timeoutMs: 1000 }));
    const waiting = Array.from({ length: 10_000 }, request);
    expect(await request()).toMatchObject({ code: 'QUOTA_EXCEEDED', next: 'later' });
    await test.advance('1s');
    await Promise.all(waiting);
    expect(await settled(test, request())).toMatchObject({ code: 'REQUEST_TIMEOUT' });
  });

  it('serves many response topics, and gives up only those that no request needs', async () => {
    await start();
    const caller = await open();
    const slow = outcome(caller.request(asking('slow'), { replyTo: 'first' }));
    await test.idle();
    const stop = test.broker.subscribe('rpc/#', answer);
    const ask = (label: string) => outcome(caller.request(asking(label), { replyTo: `devices/${label}` }));
    const all = labels(500);
    const replies = await Promise.all(all.slice(0, 250).map(ask));
    for (const label of all.slice(250)) replies.push(await ask(label));
    expect(replies).toEqual(all.map((label) => `${label} done`));
    stop();
    await answer(at(seen, 0));
    expect(await slow).toBe('slow done');
    expect(test.broker.stats.subscriptions).toBeLessThanOrEqual(100); // it counts those of clients
  });

  it('lets a running handler finish its request at close(), and then ends every wait', async () => {
    await start();
    await test.broker.queues.add('jobs', { filter: 'jobs/#' });
    const caller = await open();
    const results: unknown[] = [];
    await caller.work('jobs', 'jobs/#', async () => results.push(await outcome(caller.request(asking('of a job')))));
    await test.broker.publish({ topicName: 'jobs/1', payload: '' });
    await test.idle();
    const unanswered = outcome(caller.request(asking('unanswered')));
    await test.idle();
    const closed = caller.close();
    await test.idle();
    await answer(at(seen, 0));
    expect(await unanswered).toMatchObject({ code: 'ENGINE_CLOSED', next: 'unknown' });
    expect(results).toEqual(['of a job done']);
    await settled(test, closed);
    expect(await outcome(caller.request(asking('after')))).toMatchObject({ code: 'ENGINE_CLOSED', next: 'elsewhere' });
  });

  it.each([
    ['INVALID_OPTION', 'remove retain', { retain: true }, {}],
    ['INVALID_OPTION', 'QoS 0 or 1', { qos: 2 }, {}],
    ['INVALID_OPTION', 'delayed', { topicName: '$delayed/5/rpc/1' }, {}],
    ['INVALID_OPTION', 'replyTo', { properties: { responseTopic: 'r' } }, {}],
    ['INVALID_OPTION', 'correlationData', { properties: { correlationData: Buffer.of(1) } }, {}],
    ['INVALID_OPTION', 'timeoutMs', { messageExpiryInterval: 5 }, {}],
    ['TOPIC_NAME_INVALID', 'request() to', { topicName: 'rpc/+' }, {}],
    ['TOPIC_NAME_INVALID', 'replyTo', {}, { replyTo: 'replies/#' }],
    ['TOPIC_NAME_INVALID', 'reserved', {}, { replyTo: '$share/group' }],
    ['INVALID_ARGUMENT', 'timeoutMs', {}, { timeoutMs: 0 }],
    ['INVALID_ARGUMENT', 'no option timeout', {}, { timeout: 5 }],
  ])('refuses a request with %s: %s', async (code, text, fields, options) => {
    await start();
    const refused = (await open()).request({ ...asking('refused'), ...Object(fields) }, Object(options));
    await expect(refused).rejects.toMatchObject({ code, message: expect.stringContaining(text) });
  });

  it.each([
    ['NOT_AUTHORIZED', 'commands/door'],
    ['TOPIC_NAME_INVALID', '$delayed/5/replies/1'],
    ['TOPIC_NAME_INVALID', '$SYS/broker/version'],
    ['INVALID_ARGUMENT', undefined],
  ])('refuses a reply with %s to %s, and logs that if nobody awaits it', async (code, responseTopic) => {
    await start({ auth: { acl: { rules: ['allow publish replies/#'] } } });
    const caller = await open();
    const published: DeliveredMessage[] = [];
    for (const filter of ['#', '$SYS/#']) test.broker.subscribe(filter, (message) => published.push(message));
    const replied = caller.reply({ properties: responseTopic === undefined ? {} : { responseTopic } }, 'refused');
    await test.advance('6s');
    expect(JSON.stringify(error.mock.calls)).toContain('reply() failed');
    await expect(replied).rejects.toMatchObject({ code });
    await caller.reply({ properties: { responseTopic: 'replies/1' } }, 'allowed');
    expect(texts(published)).toEqual(['allowed']);
  });
});

describe('the embedded broker', () => {
  const to = (responseTopic: string) => test.broker.reply({ properties: { responseTopic } }, responseTopic);

  it('replies where the rule in its error allows it, which gives no client a right', async () => {
    await start({ auth: { acl: { rules: ['allow all user=backend #'] } } });
    const { message } = await to('replies/1').catch((thrown) => thrown);
    const [, rule = ''] = /"(allow .*)"/.exec(message) ?? [];
    await test.broker.reconfigure({ rules: [rule], limits: {} });
    await to('replies/1');
    await expect(to('commands/1')).rejects.toMatchObject({ code: 'NOT_AUTHORIZED' });
    await expect(test.connect({ clientId: '$bridge/worker/reply' })).rejects.toThrow('refused');
  });

  it('asks the authorizer, and publishes nothing if that fails', async () => {
    const mayPublish = async (_client: unknown, topicName: string) => {
      if (topicName === 'rpc/failing') throw new Error('the database is down');
      return topicName === 'rpc/allowed' ? 'allow' : 'deny';
    };
    await start({ hooks: { authorizer: { mayPublish, maySubscribe: () => 'allow' } } });
    await expect(to('rpc/denied')).rejects.toMatchObject({ code: 'NOT_AUTHORIZED' });
    await expect(to('rpc/failing')).rejects.toMatchObject({ code: 'REQUEST_REFUSED' });
    await to('rpc/allowed');
    expect(texts(seen)).toEqual(['rpc/allowed']);
  });

  it('denies a reply that no rule allows if clients get their rules from their logins', async () => {
    const auth = { http: { url: 'http://127.0.0.1:1/never-asked', aclField: 'acl' } };
    await start({ auth });
    await expect(to('rpc/denied')).rejects.toMatchObject({ code: 'NOT_AUTHORIZED' });
    await test.close();
    await start({ auth: { ...auth, acl: { rules: ['allow publish client=$bridge/worker/reply rpc/#'] } } });
    await to('rpc/allowed');
    expect(texts(seen)).toEqual(['rpc/allowed']);
  });

  const judge = (payload: unknown): boolean => {
    if (`${payload}` === 'rpc/failing') throw new Error('the database is down');
    return `${payload}` === 'rpc/allowed';
  };
  const authorizePublish: NonNullable<AedesHooks['authorizePublish']> = (client, { payload }, done) =>
    done(client === null || (client.id === '$bridge/worker/reply' && judge(payload)) ? null : new Error('denied'));
  it.each<[string, () => Promise<void>]>([
    ['onPublish', () => start({ hooks: { onPublish: async ({ payload }) => (judge(payload) ? 'allow' : 'deny') } })],
    ['hooks.aedes', () => start({ hooks: { aedes: { authorizePublish } } })],
    ['broker.aedes', () => start().then(() => void Object.assign(test.broker.aedes, { authorizePublish }))],
    [
      'the authorizer',
      () => {
        const mayPublish: Authorizer['mayPublish'] = (_, __, { payload }) => (judge(payload) ? 'allow' : 'deny');
        return start({ hooks: { authorizer: { mayPublish, maySubscribe: () => 'allow' } } });
      },
    ],
  ])('shows a reply to %s, and publishes only what it allows', async (_, startWithHook) => {
    await startWithHook();
    await expect(to('rpc/denied')).rejects.toMatchObject({ code: 'NOT_AUTHORIZED' });
    await expect(to('rpc/failing')).rejects.toMatchObject({ code: 'REQUEST_REFUSED' });
    await to('rpc/allowed');
    expect(texts(seen)).toEqual(['rpc/allowed']);
  });

  it('sends a request only when its peers know the response topic', async () => {
    await start();
    let confirm = (): void => {};
    const confirmed = new Promise<void>((resolve) => {
      confirm = resolve;
    });
    const { hold } = FilterAnnouncer.prototype;
    const slow = jest.spyOn(FilterAnnouncer.prototype, 'hold').mockImplementation(function (
      this: FilterAnnouncer,
      ...args
    ) {
      return hold.apply(this, args).then(() => confirmed);
    });
    const replied = outcome(test.broker.request(asking('announced')));
    await test.idle();
    slow.mockRestore();
    expect(seen).toEqual([]);
    test.broker.subscribe('rpc/#', answer);
    confirm();
    expect(await replied).toBe('announced done');
  });

  it('publishes to the rewritten topic, which the rules have allowed', async () => {
    await start({ rewrite: [`publish old/# -> rpc/\${1}`], auth: { acl: { rules: ['allow publish rpc/#'] } } });
    await to('old/1');
    expect(seen).toMatchObject([{ topicName: 'rpc/1' }]);
  });
});

describe('the client', () => {
  it.each(['kill', 'restart'] as const)('never resends a request after a %s, and subscribes again', async (end) => {
    await start();
    const client = await remote();
    const release = test.holdAppends();
    await test.broker.queues.add('rpc', { filter: 'rpc/#' });
    const lost = outcome(client.request({ ...asking('lost'), idempotencyKey: 'k' }, { timeoutMs: 600_000 }));
    await test.idle();
    if (end === 'restart') release();
    await test[end]();
    expect(await lost).toMatchObject({ code: 'CONNECTION_CLOSED', next: 'unknown' });
    seen = [];
    watch();
    test.broker.subscribe('rpc/#', answer);
    expect(await settled(test, outcome(client.request(asking('next'))))).toBe('next done');
    expect(texts(seen)).toEqual(['next']);
  });

  it('waits for a server, sends only the requests that have time left, and expires them with that', async () => {
    await start();
    let isDown = false;
    const client = await remote({}, () => {
      if (isDown) throw new Error('the server is down');
      return test;
    });
    isDown = true;
    const hasty = outcome(client.request(asking('hasty'), { timeoutMs: 2000 }));
    const patient = outcome(client.request(asking('patient'), { timeoutMs: 20_000 }));
    await test.advance('5s');
    expect(await hasty).toMatchObject({ code: 'REQUEST_TIMEOUT', message: expect.stringContaining('not sent') });
    isDown = false;
    test.broker.subscribe('rpc/#', answer);
    expect(await settled(test, patient)).toBe('patient done');
    expect(texts(seen)).toEqual(['patient']);
    expect(Object(at(seen, 0).properties).messageExpiryInterval).toBeLessThanOrEqual(15);

    await test.kill();
    isDown = true;
    const unsent = outcome(client.request(asking('unsent')));
    await test.idle();
    await client.close();
    expect(await unsent).toMatchObject({ code: 'ENGINE_CLOSED', next: 'elsewhere' });
  });

  it('reports a refusal at once, and sends no request whose reply it could not read', async () => {
    const rules = ['allow publish rpc/#', 'allow subscribe mine/#'];
    await start({ auth: { acl: { rules } }, limits: { packetBytesMax: 4096 } });
    const client = await remote();
    const mine = { replyTo: 'mine' };
    const allowed = outcome(client.request(asking('allowed'), mine));
    const refused = [
      client.request(asking('unreadable')),
      client.request({ topicName: 'secret', payload: '' }, mine),
      client.request(asking('large'.repeat(1000)), mine),
    ];
    expect(await Promise.all(refused.map(outcome))).toMatchObject([
      { code: 'NOT_AUTHORIZED', next: 'never', message: expect.stringContaining('replyTo') },
      { code: 'NOT_AUTHORIZED', next: 'never', message: expect.stringContaining('"secret"') },
      { code: 'PACKET_TOO_LARGE' },
    ]);
    expect(texts(seen)).toEqual(['allowed']);
    await client.close();
    await allowed;
  });

  it('reports a full disk, and leaves a server that acknowledges nothing', async () => {
    await start();
    await test.broker.queues.add('rpc', { filter: 'rpc/#' });
    const client = await remote();
    test.failAppends('DISK_FULL');
    expect(await settled(test, outcome(client.request(asking('failed'))))).toMatchObject({
      code: 'QUOTA_EXCEEDED',
      next: 'later',
    });
    test.failAppends(undefined);
    await test.advance('10s');
    const release = test.holdAppends();
    const held = outcome(client.request(asking('held'), { timeoutMs: 600_000 }));
    await test.idle();
    for (let seconds = 0; seconds < 41; seconds++) await test.advance('1s');
    void outcome(client.request(asking('next')));
    expect(await held).toMatchObject({ next: 'unknown', message: expect.stringContaining('acknowledged nothing') });
    release();
  });

  it('does not take its own request for the reply, if the server subscribes it automatically', async () => {
    await start({ autoSubscribe: ['qos=1 rpc/#'] });
    const replied = outcome((await remote()).request(asking('echoed')));
    await test.idle();
    await answer(at(seen, 0));
    expect(await replied).toBe('echoed done');
  });

  it('fails a waiting request when its token expires, and logs in again for the next', async () => {
    const accept = () => ({ kind: 'accepted', username: 'ann', expiresAtMs: test.clock.wallTime() + 20_000 }) as const;
    await start({ hooks: { authenticators: [accept] } });
    const client = await remote({ username: 'ann', password: () => 'token' });
    const replied = outcome(client.request(asking('slow'), { timeoutMs: 60_000 }));
    expect(await settled(test, replied)).toMatchObject({ code: 'CONNECTION_CLOSED', next: 'unknown' });
    test.broker.subscribe('rpc/#', answer);
    expect(await outcome(client.request(asking('next')))).toBe('next done');
    expect(texts(seen)).toEqual(['slow', 'next']);
  });
});
