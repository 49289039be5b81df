// Requests to every route of /api/v1, including refused ones. They run in order against one new server.

import { type IncomingMessage, request } from 'node:http';
import { userInfo } from 'node:os';
import { setTimeout } from 'node:timers/promises';
import { connect } from './clients.js';

/** The bridge never connects. */
export const settingsWith = (closedPort: number) => ({
  'mqtt.cluster.brokers': 'many',
  'mqtt.topics.streams': '["orders orders/#"]',
  'mqtt.topics.watch': '["watched/#"]',
  'bridges.cloud.url': `mqtt://127.0.0.1:${closedPort}`,
  'bridges.cloud.out': '["cloud/#"]',
});

/** `METHOD /path`, a body, and headers. A function acts as an MQTT client. */
type Step =
  | string
  | readonly [line: string, body: unknown, headers?: Record<string, string>]
  | ((url: string) => Promise<unknown>);

const as = (user: string) => ({ authorization: `Basic ${btoa(`${user}:secret`)}` });
const ODD_ID = encodeURIComponent('a/b%ü');

export async function connectClients(url: string): Promise<void> {
  const session = {
    protocolVersion: 5,
    clean: false,
    reconnectPeriod: 0,
    properties: { sessionExpiryInterval: 3600 },
  } as const;
  const billing = await connect(url, { ...session, clientId: 'billing' });
  await billing.subscribeAsync('orders/#', { qos: 1 });
  await billing.endAsync();
  const will = { topic: 'status/a', payload: Buffer.from('lost'), qos: 1, retain: false } as const;
  const odd = await connect(url, { ...session, clientId: 'a/b%ü', will });
  await odd.subscribeAsync(['garden/#', '$share/team/orders/#'], { qos: 0 });
  const shop = await connect(url, { protocolVersion: 5, clientId: 'shop', reconnectPeriod: 0 });
  const properties = { contentType: 'text/plain', userProperties: { unit: 'C' } };
  await shop.publishAsync('garden/temperature', '21.5', { qos: 1, retain: true, properties });
  await shop.publishAsync('garden/camera', Buffer.from([0xff, 0, 1]), { qos: 1, retain: true });
  await shop.publishAsync('orders/total', '{"sum":3}', { qos: 1 });
  await shop.publishAsync('watched/door', 'open', { qos: 1 });
}

const STEPS: readonly Step[] = [
  ['GET /clients', undefined, { cookie: '' }],
  ['POST /login', { code: 'WRONG' }],
  ['POST /login', { code: '{code}' }],
  'GET /login',
  'GET /nothing',
  'PUT /clients',
  ['GET /clients', undefined, { host: 'example.com' }],
  ['POST /publish', { topic: 'a' }, { origin: 'http://example.com', 'sec-fetch-site': 'cross-site' }],
  ['POST /publish', 'topic=a', { 'content-type': 'text/plain' }],
  ['POST /publish', '{'],
  ['POST /publish', JSON.stringify(Array.from({ length: 300 }, () => ({})))],

  ['POST /users', { name: 'vera', password: 'secret', role: 'view' }],
  ['POST /users', { name: 'nora', password: 'secret' }],
  ['POST /users', { name: 'nobody', role: 'read' }],
  ['POST /users', { name: 'vera', role: 'boss' }],
  ['POST /users', { name: 'vera', role: 'view' }],
  'GET /users',
  ['GET /users', undefined, as('vera')],
  ['GET /login', undefined, as('nora')],
  ['GET /login', undefined, as('nobody')],
  'DELETE /users?name=nora&connections=keep',
  'DELETE /users?name=nora',
  ['POST /rules', { name: '10-all', rules: ['allow all #'] }],
  ['POST /rules', { name: '10-all', rules: ['permit everything'] }],
  'GET /rules',
  ['POST /bans', { kind: 'client', value: 'spammer', forMs: 60_000 }],
  ['POST /bans', { kind: 'address', value: '10.0.0.0/8', reason: 'a test' }],
  ['POST /bans', { kind: 'address', value: 'no address' }],
  'GET /bans',
  'DELETE /bans?kind=client&value=spammer',
  'GET /changes',
  'DELETE /bans?kind=client&value=spammer',

  'GET /topics',
  ['POST /traces', { of: 'topic', value: 'garden/#', minutes: 5, payloads: true }],
  ['POST /traces', { of: 'topic', value: 'a/#/b' }],
  connectClients,
  'GET /traces',
  'GET /trace?id={id}',
  'GET /trace?id={id}&after=1:2',
  'GET /trace?id={id}&after=x',
  'GET /live?of=trace&id={id}',
  'DELETE /traces?id={id}',
  'DELETE /traces?id={id}',
  'GET /overview',
  'GET /overview?history=day',
  'GET /overview?history=year',
  'GET /clients?matching=i&state=away',
  'GET /clients?limit=1&after=a',
  'GET /clients?top=waiting&limit=1',
  'GET /clients?node=2',
  'GET /clients?limit=0&colour=red',
  'GET /client?id=billing',
  `GET /client?id=${ODD_ID}`,
  [`GET /client?id=${ODD_ID}`, undefined, as('vera')],
  'GET /client?id=unknown',
  'GET /client',
  'GET /events?client=billing',
  'GET /events?kind=connected&limit=1',
  'GET /events?after=1',
  'GET /topics?under=garden',
  ['GET /topics?under=garden&limit=1', undefined, as('vera')],
  'GET /topics?matching=garden/%2B&after=garden/camera',
  'GET /topic?name=garden/temperature',
  'GET /topic?name=unknown',
  'GET /history?topic=orders/total&field=sum&since=0',
  'GET /history?topic=garden/temperature&since=0',
  'GET /history?topic=a/%23&since=0',
  'GET /history?topic=a&since=9000000000000000',
  'GET /flow?filter=orders/%23',
  'GET /flow?filter=a%23',
  'GET /live?of=overview',
  'GET /live?of=topic&name=garden/camera',
  'GET /live?of=topics&matching=camera',
  'GET /live?of=messages&name=garden/%23',
  'GET /live?of=flow&filter=orders/%23',
  'GET /live?of=weather,events',
  'GET /live?of=weather',
  ['POST /live/pong', { id: 'closed' }],
  ['POST /why', { client: 'billing', does: 'get', topic: 'orders/total' }],
  ['POST /why', { client: 'shop', does: 'get', topic: 'orders/total' }],
  ['POST /why', { does: 'get', topic: 'garden/temperature' }],
  ['POST /why', { client: 'shop', does: 'publish', topic: 'a' }],
  ['POST /why', { client: 'billing', does: 'connect' }],
  ['POST /why', { does: 'connect' }],
  ['POST /rules/try', { name: '10-all', rules: ['deny all orders/#', 'allow all #'] }],
  ['POST /publish', { topic: 'orders/new', text: 'one' }],
  ['POST /publish', { topic: 'orders/new', base64: '/wA=', qos: 0 }],
  ['POST /publish', { topic: 'kept', text: 'one', retain: true }],
  ['POST /publish', { topic: 'a/#', base64: '*' }],
  ['POST /client/rewind', { id: 'billing', from: 'earliest', dryRun: true }],
  ['POST /client/rewind', { id: 'billing', from: 'earliest' }],
  ['POST /client/rewind', { id: 'billing', from: 'soon' }],
  ['POST /client/rewind', { id: 'shop', from: 'earliest' }],
  ['POST /client/rewind', { id: 'biling', from: 'earliest' }],
  'GET /retained?limit=2',
  'GET /retained?after=garden/temperature',
  'DELETE /retained?filter=garden/%23&confirm=1',
  'DELETE /retained?filter=garden/%23&confirm=2',
  'GET /silent',
  ['POST /silent/forget', { filter: 'watched/#' }],
  ['POST /silent/forget', { filter: 'other/#' }],
  'GET /bridges',
  ['POST /bridge/retry', { name: 'cloud' }],
  ['POST /bridge/retry', { name: 'other' }],
  ['POST /bridge/resend', { name: 'cloud' }],
  'DELETE /client?id=shop',
  'DELETE /client?id=billing&session=true',
  'DELETE /client?id=billing',
  'DELETE /rules?name=10-all',
  'DELETE /rules?name=10-all',
  'GET /settings',
  ['POST /reload', {}],
  ['POST /broker', { node: 1, does: 'drain' }],
  ['POST /broker', { node: 1, does: 'serve' }],
  ['POST /broker', { node: 9, does: 'drain' }],
  'GET /openapi.json',
  ['POST /logout', {}],
];

export interface Exchange {
  readonly request: string;
  readonly status: number;
  readonly type: string;
  readonly body: unknown;
}

/** Returns the responses, without the values that differ from run to run. */
export async function sendRequests(server: { http: string; mqtt: string; code: string }): Promise<Exchange[]> {
  const exchanges: Exchange[] = [];
  const known = { cookie: '', id: '' };
  for (const step of STEPS) {
    if (typeof step === 'function') {
      await step(`mqtt://${server.mqtt}`);
      continue;
    }
    const [line, body, headers] = typeof step === 'string' ? [step] : step;
    const [method = '', path] = line.replace('{id}', known.id).split(' ');
    const text = typeof body === 'string' ? body : JSON.stringify(body);
    const options = { method, headers: { cookie: known.cookie, 'content-type': 'application/json', ...headers } };
    const response = await send(`http://${server.http}/api/v1${path}`, options, text?.replace('{code}', server.code));
    known.cookie ||= response.cookie;
    if (line === 'POST /traces') known.id ||= JSON.parse(response.text).id;
    exchanges.push({
      request: text === undefined ? line : `${line} ${text.slice(0, 100)}`,
      status: response.status,
      type: response.type,
      body: JSON.parse(known.id ? response.text.replaceAll(known.id, '{id}') : response.text, normalize),
    });
  }
  return exchanges;
}

/** Of an event stream, returns the first event. */
export async function send(url: string, options: object, body: string | undefined) {
  for (;;) {
    const response = await new Promise<IncomingMessage>((resolve, reject) =>
      request(url, { ...options, agent: false }, resolve)
        .on('error', reject)
        .end(body),
    );
    let text = '';
    for await (const chunk of response.setEncoding('utf8')) {
      text += chunk;
      const [, event, data] = /^event: (.*)\ndata: (.*)\n/m.exec(text) ?? [];
      if (event === undefined) continue;
      text = `{"${event}":${data}}`;
      break;
    }
    const { statusCode: status = 0, headers } = response;
    const cookie = headers['set-cookie']?.[0]?.split(';')[0] ?? '';
    if (status !== 429) return { status, type: headers['content-type'] ?? '', cookie, text };
    await setTimeout(1000 * Number(headers['retry-after'])); // a fast machine exceeds the rate limit
  }
}

/** Measurements. They are absent, null or a number, depending on the time since the start. */
const MEASURED = new Set(['in', 'out', 'ackMs', 'nextMs', 'why']);

function normalize(this: Record<string, unknown>, key: string, value: unknown): unknown {
  if (MEASURED.has(key)) return undefined;
  if (key === 'points' && 'everyMs' in this) return Array.isArray(value) ? '{points}' : value;
  if (key === 'state' && 'refused' in this) return '{state of a bridge}';
  if (key === 'paths')
    return Object.fromEntries(Object.entries(value as object).map(([path, of]) => [path, Object.keys(of).sort()]));
  if (key === 'components') return undefined; // dashboard-openapi.test.ts in packages/admin compares the schemas
  if (typeof value === 'number') return value > 1e12 || /^(rate|diskUsed|behindMs)$/.test(key) ? `{${key}}` : value;
  if (typeof value !== 'string') return value;
  if (key === 'who') return value === 'admin' || value === userInfo().username ? '{issuer of the login link}' : value;
  if (key === 'id' && 'lastMs' in this) return value.replace(/-\d+$/, '-{number}');
  if (key === 'version') return '{version}';
  if (value.startsWith('Available routes: ')) return 'Available routes: {routes}';
  return value
    .replace(/127\.0\.0\.1:\d+/g, '127.0.0.1:{port}')
    .replace(/^\d{13}$/, '{time}')
    .replace(/\/\S*robustmq-api-\w+/, '{directory}');
}
