// Authorization by an HTTP service.

import type { ServerResponse } from 'node:http';
import { describe, expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock, type Timer } from '@robustmq/stdx/clock';
import { until } from '@robustmq/stdx/internal/waits';
import { nullLogger } from '@robustmq/stdx/logger';
import { AccessStore } from '../../src/access/access-store.js';
import type { ClientIdentity, Verdict } from '../../src/access/authorizer.js';
import { SWEEP_MS } from '../../src/access/authorizer-queue.js';
import { HttpAuthorizer, type HttpAuthorizerOptions } from '../../src/access/http-authorizer.js';
import { ReasonCode } from '../../src/index.js';
import { TestBroker } from '../../src/testing/index.js';
import { questionOf, type Served, serve } from '../support/http-service.js';

const newClient = (clientId = 'c'): ClientIdentity => ({
  clientId,
  username: 'ann',
  peer: { address: '192.0.2.1', port: 1, scope: 'remote' },
  version: 5,
});

/** A clock on which pauses under two seconds end in the next iteration, while deadlines do not fire. */
class ImpatientClock extends ManualClock {
  override setTimer(delayMs: number, fire: () => void): Timer {
    if (delayMs < 2000 && delayMs !== SWEEP_MS) this.setImmediate(() => this.advance(delayMs));
    return super.setTimer(delayMs, fire);
  }
}

function open(served: Served, options: Partial<HttpAuthorizerOptions> = {}) {
  const clock = new ImpatientClock();
  const outcomes = { allow: 0, deny: 0, failed: 0, busy: 0 };
  const authorizer = new HttpAuthorizer({ url: served.url, ...options }, { clock, outcomes });
  const count = (outcome: keyof typeof outcomes) => outcomes[outcome];
  return { authorizer, clock, count };
}

describe('An HTTP authorizer', () => {
  it('is queried once per client, action and topic, and its response is cached until it expires', async () => {
    const asked: unknown[] = [];
    await using served = await serve(async (request, response) => {
      const question = await questionOf(request);
      asked.push(question);
      response.end(JSON.stringify({ result: question['topic'] === 'no' ? 'deny' : 'allow' }));
    });
    const { authorizer, clock, count } = open(served, { cacheMs: 1000 });
    const client = newClient();
    const both = [authorizer.mayPublish(client, 'a'), authorizer.mayPublish(client, 'a')];
    expect(await Promise.all(both)).toEqual(['allow', 'allow']);
    expect(authorizer.mayPublish(client, 'a')).toBe('allow'); // synchronous: no promise
    expect(await authorizer.mayPublish(client, 'no')).toBe('deny');
    expect(authorizer.mayPublish(client, 'no')).toBe('deny');
    expect(await authorizer.maySubscribe(client, 'a')).toBe('allow');
    expect(await authorizer.mayPublish(newClient(), 'a')).toBe('allow');
    expect(asked).toHaveLength(4);
    expect(asked[0]).toEqual({
      action: 'publish',
      topic: 'a',
      clientId: 'c',
      username: 'ann',
      address: '192.0.2.1',
    });
    clock.advance(1001);
    expect(await authorizer.mayPublish(client, 'a')).toBe('allow');
    expect(asked).toHaveLength(5);
    expect([count('allow'), count('deny'), count('failed')]).toEqual([4, 1, 0]);
  });

  it('with an invalid response decides nothing, is a health problem, and is queried again', async () => {
    const answers: readonly ((response: ServerResponse) => void)[] = [
      (response) => response.writeHead(404).end('{"result":"allow"}'),
      (response) => response.writeHead(302, { location: '/allow' }).end(),
      (response) => response.end('{"result":"Allow"}'),
      (response) => response.end('null'),
      (response) => response.end('<html>'),
    ];
    for (const answer of answers) {
      let answers = 0;
      await using served = await serve((_request, response) => {
        answers++;
        answer(response);
      });
      const { authorizer, count } = open(served);
      const client = newClient();
      await expect(authorizer.mayPublish(client, 'a')).rejects.toThrow('acl.http: ');
      await expect(authorizer.mayPublish(client, 'a')).rejects.toThrow('acl.http: ');
      expect([answers, count('failed'), authorizer.problem]).toEqual([
        2,
        2,
        expect.stringContaining('mqtt.acl.http.url'),
      ]);
    }
  });

  it('that does not respond leaves the request undecided after three attempts', async () => {
    const answers: readonly ((response: ServerResponse) => void)[] = [
      (response) => response.writeHead(503).end('{"result":"allow"}'),
      (response) => response.writeHead(429).end(),
      (response) => response.destroy(),
    ];
    for (const answer of answers) {
      let asked = 0;
      await using served = await serve((_request, response) => {
        asked++;
        answer(response);
      });
      const { authorizer, count } = open(served);
      await expect(authorizer.mayPublish(newClient(), 'a')).rejects.toThrow('acl.http: ');
      expect([asked >= 3, count('failed')]).toEqual([true, 1]);
      await served.close();
      await expect(authorizer.mayPublish(newClient(), 'a')).rejects.toThrow('ECONNREFUSED');
    }
  });

  it('denies with the listed statuses, and names the setting for another one', async () => {
    await using served = await serve(async (request, response) =>
      response.writeHead(Number((await questionOf(request))['topic'])).end(),
    );
    const [{ authorizer: standard }, { authorizer: listed }] = [open(served), open(served, { denyStatuses: [404] })];
    await expect(standard.mayPublish(newClient(), '404')).rejects.toThrow('mqtt.acl.http.deny_statuses');
    expect([await standard.mayPublish(newClient(), '403'), standard.problem]).toEqual(['deny', undefined]);
    expect(await listed.mayPublish(newClient(), '404')).toBe('deny');
    await expect(listed.mayPublish(newClient(), '403')).rejects.toThrow('status 403');
  });

  it('is queried once for each of the many topics of a gateway', async () => {
    await using served = await serve((_request, response) => response.end('{"result":"allow"}'));
    const { authorizer, count } = open(served);
    const client = newClient();
    for (let i = 0; i < 300; i++) await authorizer.mayPublish(client, `tags/${i % 100}`);
    expect(count('allow')).toBe(100);
  });

  it.each([
    [403, 0],
    [404, 1],
    [302, 1],
  ])('that answers %i when a session resumes leaves it %i queued messages', async (later, queued) => {
    let status = 200;
    await using served = await serve((_request, response) => response.writeHead(status).end('{"result":"allow"}'));
    await using broker = await TestBroker.start({ auth: { acl: { http: { url: served.url } } } });
    const durable = { clientId: 'c', cleanStart: false, version: 4 } as const;
    const first = await broker.connect(durable);
    await first.subscribe('t', { qos: 1 });
    first.disconnect();
    await first.closed;
    await broker.broker.publish({ topicName: 't', payload: '', qos: 1 });
    status = later;
    const second = await broker.connect(durable);
    await broker.idle();
    expect([second.pending.length, broker.running.accessProblems.length]).toEqual([queued, queued]);
    await broker.broker.recheckPermissions(); // also awaits the second attempt, which follows CONNACK
    status = 403;
    await broker.broker.recheckPermissions();
    expect([broker.broker.stats.subscriptions, broker.running.accessProblems]).toEqual([0, []]);
  });

  it('that fails keeps a subscription suspended, and is asked again', async () => {
    let status = 200;
    await using served = await serve((_request, response) => response.writeHead(status).end('{"result":"allow"}'));
    const meta = createMemoryMeta();
    await using broker = await TestBroker.start({ meta, auth: { acl: { http: { url: served.url, cacheMs: 0 } } } });
    const client = await broker.connect();
    await client.subscribe('t');
    status = 404;
    for (const rule of ['deny all #', 'allow all #']) {
      await new AccessStore(meta).setRules('10', [rule]);
      await broker.idle();
      await broker.broker.recheckPermissions();
    }
    await broker.broker.publish({ topicName: 't', payload: 'early', qos: 0 });
    status = 200;
    await broker.advance(5000);
    const publishLater = async () => {
      await broker.broker.publish({ topicName: 't', payload: 'later', qos: 0 });
      await broker.idle();
    };
    await until(() => client.pending.length > 0, { step: publishLater });
    expect(String((await client.receive('publish')).payload)).toBe('later');
  });

  it('that is briefly unavailable is retried', async () => {
    let asked = 0;
    await using served = await serve((_request, response) => {
      asked++;
      if (asked < 3) response.writeHead(502).end();
      else response.end('{"result":"allow"}');
    });
    const { authorizer, count } = open(served);
    expect(await authorizer.mayPublish(newClient(), 'a')).toBe('allow');
    expect([asked, count('allow'), count('failed')]).toEqual([3, 1, 0]);
  });

  it('that answers 404 for three seconds only delays a QoS 1 message', async () => {
    let isDown = () => true;
    await using served = await serve((_request, response) =>
      response.writeHead(isDown() ? 404 : 200).end('{"result":"allow"}'),
    );
    const { authorizer, clock } = open(served);
    const untilMs = clock.now() + 3000;
    isDown = () => clock.now() < untilMs;
    expect(await authorizer.mayPublish(newClient(), 'a', { qos: 1 })).toBe('allow');
  });

  it('that times out leaves the request undecided, and is not retried', async () => {
    const clockOf: { clock?: ManualClock } = {};
    await using served = await serve(() => clockOf.clock?.advance(2001));
    const { authorizer, clock, count } = open(served);
    clockOf.clock = clock;
    await expect(authorizer.mayPublish(newClient(), 'a')).rejects.toThrow('no response within 2000 ms');
    expect(count('failed')).toBe(1);
  });

  it('gets a bounded number of concurrent requests, and others are queued', async () => {
    const held: ServerResponse[] = [];
    let most = 0;
    let release: 'at once' | 'held' = 'held';
    await using served = await serve((_request, response) => {
      if (release === 'at once') response.end('{"result":"allow"}');
      else held.push(response);
      most = Math.max(most, held.length);
    });
    const { authorizer } = open(served, { concurrencyMax: 2 });
    const verdicts: (Verdict | Promise<Verdict>)[] = [];
    for (let i = 0; i < 10; i++) verdicts.push(authorizer.mayPublish(newClient(`c${i}`), 'a'));
    await until(() => held.length >= 2);
    expect(most).toBe(2);
    release = 'at once';
    for (const response of held.splice(0)) response.end('{"result":"allow"}');
    expect(await Promise.all(verdicts)).toEqual(Array(10).fill('allow'));
  });

  it('has room for a message while many sessions resume', async () => {
    await using served = await serve((_request, response) => response.end('{"result":"allow"}'));
    const { authorizer, count } = open(served, { concurrencyMax: 8 });
    const rechecks = Promise.allSettled(Array.from({ length: 5000 }, async () => authorizer.recheck(newClient(), 'a')));
    expect(await authorizer.mayPublish(newClient(), 'a', { qos: 1 })).toBe('allow');
    await rechecks;
    expect(count('busy')).toBe(5000 - 8 - 512);
  }, 60_000);

  it('decides for PUBLISH, SUBSCRIBE and wills of every version, after the rules', async () => {
    const topics: unknown[] = [];
    await using served = await serve(async (request, response) => {
      const { topic } = await questionOf(request);
      topics.push(topic);
      response.end(JSON.stringify({ result: String(topic).startsWith('no') ? 'deny' : 'ignore' }));
    });
    const acl = { http: { url: served.url }, rules: ['deny all secret/#', 'allow all #'] };
    await using broker = await TestBroker.start({ meta: createMemoryMeta(), auth: { acl } });
    for (const version of [4, 5] as const) {
      const client = await broker.connect({ version });
      expect((await client.subscribe(['yes', 'no', 'secret/1'])).reasonCodes).toEqual(
        version === 5 ? [0, ReasonCode.notAuthorized, ReasonCode.notAuthorized] : [0, 0x80, 0x80],
      );
      client.publish({ topicName: 'no', qos: 1, packetId: 7 });
      client.publish({ topicName: 'yes', qos: 0, payload: 'behind' }); // later packets stay in order
      const refused = await client.receive('puback');
      expect(refused.reasonCode).toBe(version === 5 ? ReasonCode.notAuthorized : 0);
      expect((await client.receive('publish')).payload.toString()).toBe('behind');
    }
    expect(topics).not.toContain('secret/1'); // the rules denied it
    const will = { topicName: 'no', payload: Buffer.alloc(0), qos: 0, retain: false, properties: undefined } as const;
    expect((await broker.open().connect({ will })).reasonCode).toBe(ReasonCode.notAuthorized);
  });

  it.each([
    [4, 503],
    [5, 503],
    [4, 404],
    [5, 302],
  ] as const)(
    'that is unavailable loses no message of a version %i client after status %i: it is unacknowledged, and accepted later',
    async (version, status) => {
      const service: { state: 'away' | 'there' } = { state: 'away' };
      await using served = await serve((_request, response) =>
        response.writeHead(service.state === 'away' ? status : 200).end('{"result":"allow"}'),
      );
      await using broker = await TestBroker.start({
        meta: createMemoryMeta(),
        auth: { acl: { http: { url: served.url }, rules: [] } },
      });
      /** Advances the clock through the retry delays. */
      const step = () => broker.advance('100ms');
      const patient = await broker.connect({ version });
      const subscribed = patient.subscribe('t', { qos: 1 });
      await until(() => patient.pending.length > 0 || broker.clock.now() > 1000, { step });
      expect((await subscribed).reasonCodes).toEqual([0x80]);
      patient.publish({ topicName: 't', qos: 0 });
      await broker.advance('10s');
      expect(patient.isOpen).toBe(true); // it would never be resent
      for (const qos of [1, 2] as const) {
        service.state = 'away';
        const device = await broker.connect({ version });
        device.publish({ topicName: 't', qos, packetId: 7 });
        await until(() => !device.isOpen, { step });
        expect(device.pending).toMatchObject(version === 5 ? [{ type: 'disconnect', reasonCode: 0x89 }] : []);
        service.state = 'there';
        const again = await broker.connect({ version });
        again.publish({ topicName: 't', qos, packetId: 7, dup: true });
        expect((await again.receive(qos === 1 ? 'puback' : 'pubrec')).reasonCode).toBe(version === 5 ? 0x10 : 0);
      }
      service.state = 'away';
      const will = { topicName: 'w', payload: Buffer.alloc(0), qos: 0, retain: false, properties: undefined } as const;
      const withWill = broker.open({ version });
      withWill.sendConnect({ will });
      await until(() => !withWill.isOpen, { step });
      expect(withWill.pending).toEqual([]); // it reconnects, which it might not do after a refusal
    },
  );

  it('with invalid options fails startup', async () => {
    for (const http of [
      { url: 'file:///etc/passwd' },
      { url: 'http://127.0.0.1/', timeoutMs: 0 },
      { url: 'http://127.0.0.1/', cacheMs: -1 },
      { url: 'http://127.0.0.1/', denyStatuses: [200] },
      { url: 'http://127.0.0.1/', concurrencyMax: 0 },
    ]) {
      await expect(TestBroker.start({ meta: createMemoryMeta(), auth: { acl: { http } } })).rejects.toMatchObject({
        code: 'INVALID_OPTION',
      });
    }
  });
});

it('The log warns that a service may take longer than a client waits for a response', async () => {
  const lines: unknown[] = [];
  const warn = (fields: object | string, text = '') => void lines.push({ ...Object(fields), text });
  const http = { url: 'http://service.invalid/', timeoutMs: 60_000 };
  const logger = { ...nullLogger, warn };
  await using _broker = await TestBroker.start({ meta: createMemoryMeta(), auth: { http, acl: { http } }, logger });
  expect(lines).toMatchObject([
    { timeoutMs: 60_000, used: 5_000, text: expect.stringContaining('acl.http.timeout') },
    { timeoutMs: 60_000, used: 15_000, text: expect.stringContaining('auth.http.timeout') },
  ]);
});
