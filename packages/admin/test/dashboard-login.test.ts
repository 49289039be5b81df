import { get, type IncomingMessage, request, type ServerResponse } from 'node:http';
import { expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { loadConfig } from '@robustmq/node-runtime';
import { fetchStatus } from '@robustmq/roles';
import { ManualClock } from '@robustmq/stdx/clock';
import { createLoginApi } from '../src/http-api/login.js';
import { LoginSessions, newCode } from '../src/http-api/login-sessions.js';
import { protectedRoutes } from '../src/http-api/protected-routes.js';
import { DashboardFixture } from './dashboard-fixture.js';

it('a link logs in once, at any node, and a logout ends it', async () => {
  await using api = await DashboardFixture.start({ nodes: 2 });
  expect(await api.ask('/whoami')).toMatchObject({ status: 401, body: { code: 'UNAUTHENTICATED' } });
  expect(await api.ask('/overview')).toMatchObject({ status: 401 });
  const code = await api.newCode();
  expect(code).toMatch(/^[2-9A-Z]{4}-[2-9A-Z]{4}$/);
  const login = await api.ask('/login', { body: { code: code.toLowerCase() } }, 2);
  expect(login).toMatchObject({ status: 200, body: { username: 'admin', role: 'admin', serverVersion: '1.2.3' } });
  const cookie = login.headers.get('set-cookie') ?? '';
  expect(cookie).toMatch(/; HttpOnly; SameSite=Strict$/);
  expect(await api.ask('/login', { body: { code } })).toMatchObject({
    status: 401,
    body: { code: 'INVALID_CREDENTIALS' },
  });

  const [value = ''] = cookie.split(';');
  expect(await api.ask('/whoami', { cookie: value })).toMatchObject({ status: 200 }); // node 1 accepts it too
  const [name = '', signed = ''] = value.split('=');
  for (const forged of [`${name}=${signed.slice(0, -2)}`, `${name}=`, `${name}=a.b.c`, `${name}=%00`])
    expect(await api.ask('/whoami', { cookie: forged })).toMatchObject({ status: 401 });
  const logout = await api.ask('/logout', { body: {}, cookie: value });
  expect(logout.headers.get('set-cookie')).toMatch(/=; Path=\/; Max-Age=0;/);
});

it('a login ends after twelve hours', async () => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  expect((await api.ask('/whoami')).status).toBe(200);
  api.broker.clock.advance('12h');
  expect((await api.ask('/whoami')).status).toBe(401);
});

it('a link that was not used expires after an hour', async () => {
  const clock = new ManualClock();
  const meta = createMemoryMeta({ clock });
  const logins = new LoginSessions(meta, clock);
  const [early, late] = [await newCode(meta), await newCode(meta)];
  await clock.advanceAndSettle(59 * 60_000);
  expect(await logins.redeemCode(early)).toMatchObject({ role: 'admin' });
  await clock.advanceAndSettle(2 * 60_000);
  expect(await logins.redeemCode(late)).toBeUndefined();
});

it('a signature is valid only for its own cookie, and only in its own cluster', async () => {
  const clock = new ManualClock();
  const [ours, theirs] = [
    new LoginSessions(createMemoryMeta({ clock }), clock),
    new LoginSessions(createMemoryMeta({ clock }), clock),
  ];
  const viewer = (await ours.sign({ name: 'ann', role: 'view' })).value;
  const admin = (await theirs.sign({ name: 'ann', role: 'admin' })).value;
  expect(await ours.identityIn(viewer)).toEqual({ name: 'ann', role: 'view' });
  expect(await ours.identityIn(admin)).toBeUndefined();
  expect(await ours.identityIn(`${admin.split('.')[0]}.${viewer.split('.')[1]}`)).toBeUndefined();
});

it.each([
  ['safe', '192.0.2.1', 'ENCRYPTION_REQUIRED'],
  ['safe', '::ffff:127.0.0.1', 'INVALID_CREDENTIALS'],
  ['everywhere', '192.0.2.1', 'INVALID_CREDENTIALS'],
])('with http.login=%s, an unencrypted wrong password from %s gets %s', async (login, remoteAddress, code) => {
  const clock = new ManualClock();
  const { config } = loadConfig({ set: [`http.login=${login}`] });
  const logins = () => new LoginSessions(createMemoryMeta({ clock }), clock);
  const { identify } = createLoginApi({ config, clock, logins });
  const headers = { authorization: `Basic ${btoa('ann:x')}`, 'x-forwarded-proto': 'https' };
  await expect(identify({ headers, socket: { remoteAddress } } as unknown as IncomingMessage)).rejects.toMatchObject({
    code,
  });
});

it.each([
  ['GET', [true], 'QUOTA_EXCEEDED'],
  ['GET', [true, false], 'INVALID_CREDENTIALS'],
  ['DELETE', [true], 'INVALID_CREDENTIALS'],
])('a password is hashed only if it is needed: %s requests that are closed %j get %s', async (method, closed, code) => {
  const clock = new ManualClock();
  const logins = () => new LoginSessions(createMemoryMeta({ clock }), clock);
  const { identify } = createLoginApi({ config: loadConfig({ set: [] }).config, clock, logins });
  const headers = { authorization: `Basic ${btoa('ann:x')}` };
  const requests = closed.map((destroyed) => ({ method, headers, socket: { remoteAddress: '127.0.0.1', destroyed } }));
  const results = await Promise.allSettled(requests.map((one) => identify(one as unknown as IncomingMessage)));
  expect(results).toMatchObject(closed.map(() => ({ reason: { code } })));
});

it('a node without a token accepts no bearer token', async () => {
  const { config } = loadConfig({ set: ['http.open=["health"]'] });
  const refuses = protectedRoutes({ config, token: undefined, identify: async () => undefined });
  const asked = { url: '/status', headers: { authorization: 'Bearer undefined' }, resume: () => {} };
  expect(
    await refuses(asked as unknown as IncomingMessage, { socket: null, req: asked } as unknown as ServerResponse),
  ).toBe(true);
});

// [attack 45]
it('guessing codes is throttled', async () => {
  await using api = await DashboardFixture.start();
  for (let i = 0; i < 10; i++) expect((await api.ask('/login', { body: { code: `${i}` } })).status).toBe(401);
  const held = await api.ask('/login', { body: { code: await api.newCode() } });
  expect(held).toMatchObject({ status: 429, body: { code: 'TOO_MANY_REQUESTS' } });
  expect(Number(held.headers.get('retry-after'))).toBeGreaterThan(0);
  api.broker.clock.advance('1m');
  await api.logIn();
  expect((await api.ask('/whoami')).status).toBe(200);
});

// [attack 45]
it('rejects requests that do not come from its own pages, and gives the reason', async () => {
  await using api = await DashboardFixture.start({ set: ['http.hosts=["console.example"]'] });
  await api.logIn();
  const publish = { topic: 'a', payload: 'x' };
  const refused = async (path: string, init: Parameters<typeof api.ask>[1]) => {
    const { status, body, headers } = await api.ask(path, init);
    expect(headers.get('content-type')).toMatch(/^application\/problem\+json/);
    return [status, body.code];
  };
  const foreign = { headers: { origin: 'https://elsewhere.example' } };
  expect(await refused('/publish', { body: publish, ...foreign })).toEqual([403, 'CROSS_ORIGIN_REQUEST']);
  expect(await refused('/publish', { body: publish, headers: { 'content-type': 'text/plain' } })).toEqual([
    415,
    'UNSUPPORTED_MEDIA_TYPE',
  ]);
  expect(await refused('/publish', { body: '{"topic":' })).toEqual([400, 'INVALID_REQUEST']);
  expect(await refused('/publish', { body: JSON.stringify({ topic: 'a', payload: 'x'.repeat(2 ** 20) }) })).toEqual([
    413,
    'REQUEST_TOO_LARGE',
  ]);
  expect(await refused('/nothing', {})).toEqual([404, 'ROUTE_NOT_FOUND']);
  expect(await refused('/overview', { body: {} })).toEqual([405, 'METHOD_NOT_ALLOWED']);
  expect(await refused('/overview?x=1', {})).toEqual([400, 'INVALID_REQUEST']);
});

// [attack 45]
it('accepts IP addresses, localhost and configured host names, but not the host name of a foreign page', async () => {
  await using api = await DashboardFixture.start({ set: ['http.hosts=["console.example"]'] });
  const { port } = new URL(api.url('/'));
  const statusFor = (host: string) =>
    new Promise<number | undefined>((resolve, reject) => {
      const request = get({ host: '127.0.0.1', port, path: '/api/v2/whoami', headers: { host } }, (answer) => {
        answer.resume();
        resolve(answer.statusCode);
      });
      request.on('error', reject);
    });
  for (const host of [`127.0.0.1:${port}`, 'localhost', '[::1]:8080', 'Console.Example:443', '192.0.2.1'])
    expect([host, await statusFor(host)]).toEqual([host, 401]); // nobody is logged in
  for (const host of ['elsewhere.example', 'console.example.elsewhere', '127.0.0.1.elsewhere.example'])
    expect([host, await statusFor(host)]).toEqual([host, 403]);
});

it('routes that http.open does not list require a login or the local token', async () => {
  await using api = await DashboardFixture.start({ set: ['http.open=["health"]'] });
  await api.logIn();
  await api.ask('/users', { body: { username: 'prometheus', password: 'scrape', role: 'view' } });
  const statusFor = async (path: string, headers = {}) =>
    (await fetch(new URL(path, api.url('/')), { headers })).status;
  expect(await statusFor('/health/live')).toBe(200);
  expect(await statusFor('/metrics?x')).toBe(401);
  expect(await statusFor('/status', { authorization: 'Bearer guessed' })).toBe(401);
  expect(await statusFor('/status', { authorization: 'Bearer secret' })).toBe(200);
  expect(await statusFor('/status', { cookie: api.cookie })).toBe(200);
  expect(await statusFor('/metrics', { authorization: `Basic ${btoa('prometheus:scrape')}` })).toBe(200);
  expect(await statusFor('/metrics', { authorization: `Basic ${btoa('prometheus:x')}` })).toBe(401);
});

it('a protected route has the errors of the API', async () => {
  await using api = await DashboardFixture.start({ set: ['http.open=["health"]'] });
  const bodyOf = async (path: string) => (await fetch(new URL(path, api.url('/')))).json();
  expect(await bodyOf('/metrics')).toMatchObject({ status: 401, code: 'UNAUTHENTICATED' });
  expect(await bodyOf('/status')).toMatchObject({ status: 401, code: 'UNAUTHENTICATED' });
  const port = Number(new URL(api.url('/')).port);
  await expect(fetchStatus({ host: '127.0.0.1', port, token: undefined })).rejects.toThrow(
    'requires a login for its status',
  );
});

it('advice names the running program', async () => {
  await using api = await DashboardFixture.start({ program: 'broker-only' });
  expect((await api.ask('/overview')).body.hint).toMatch(/: broker-only dashboard$/);
  await api.logIn();
  const { recommendations } = await api.why({ clientId: 'hub', action: 'receive', topic: 'garden' });
  expect(recommendations[0]).toEqual({
    message: 'Find out why it does not connect.',
    command: 'broker-only why hub connect',
  });
});

it('an oversized or truncated body ends its request, not the server', async () => {
  await using api = await DashboardFixture.start();
  const { port } = new URL(api.url('/'));
  const head = { 'content-type': 'application/json' };
  const chunk = Buffer.alloc(2 ** 20, ' ');
  const begin = () => request({ host: '127.0.0.1', port, path: '/api/v2/login', method: 'POST', headers: head });
  const endless = begin();
  const answered = new Promise<number | undefined>((resolve, reject) => {
    endless.on('response', ({ statusCode }) => resolve(statusCode)).on('error', reject);
  });
  endless.write(chunk);
  endless.write(chunk);
  expect(await answered).toBe(413);
  endless.on('error', () => {}).destroy();

  const broken = begin().on('error', () => {});
  await new Promise<void>((resolve) => broken.write('{"code":', () => resolve()));
  broken.destroy();
  expect(await api.ask('/whoami')).toMatchObject({ status: 401 });
  expect(await api.ask('/login', { body: {} })).toMatchObject({ status: 400 });
});

it('a user is limited to fifty requests per second', async () => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  for (let i = 0; i < 50; i++) expect((await api.ask('/whoami')).status).toBe(200);
  expect((await api.ask('/whoami')).status).toBe(429);
  api.broker.clock.advance('1s');
  expect((await api.ask('/whoami')).status).toBe(200);
});

it('invalid links do not lock out users with a password', async () => {
  await using api = await DashboardFixture.start();
  const headers = { authorization: `Basic ${btoa('scraper:old')}` };
  for (let i = 0; i < 10; i++) await api.ask('/login', { body: { code: `${i}` } });
  expect((await api.ask('/whoami', { headers })).status).toBe(401);
});

it('rejects a request with too many fields before parsing it, and names only the first invalid fields', async () => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  const fields = (count: number) => Object.fromEntries(Array.from({ length: count }, (_, i) => [`f${i}`, '']));
  for (const body of [fields(1000), `${'['.repeat(1000)}${']'.repeat(1000)}`, { rules: Array(30_000).fill(1) }])
    expect(await api.ask('/authorization/rules', { body })).toMatchObject({
      status: 413,
      body: { code: 'REQUEST_TOO_LARGE' },
    });
  expect((await api.ask(`/overview?${new URLSearchParams(fields(1000))}`)).status).toBe(413);
  const { body } = await api.ask('/logout', { body: { ['x'.repeat(100_000)]: 1, ...fields(99) } });
  expect([body.errors.length, body.detail.length < 2000]).toEqual([20, true]);
  expect(body.detail).toMatch(/; and 80 more$/);
  const text = JSON.stringify({ ...fields(1000), last: '\\' }); // punctuation in a string does not count
  expect((await api.ask('/publish', { body: { payload: text, topic: 'a' } })).status).toBe(200);
});

it('trusts Sec-Fetch-Site behind a proxy, and explains the proxy setup if that header is missing', async () => {
  await using api = await DashboardFixture.start();
  const logOut = (headers: object) =>
    api.ask('/logout', { body: {}, headers: { origin: 'https://proxy.example', ...headers } });
  expect((await logOut({ 'sec-fetch-site': 'same-origin' })).status).toBe(200);
  expect((await logOut({ 'sec-fetch-site': 'same-site' })).body.code).toBe('CROSS_ORIGIN_REQUEST');
  expect((await logOut({})).body.hint).toContain('proxy_set_header Host $http_host;');
});

it('uses a separate name for the secure cookie, and a logout over HTTPS removes both cookies', async () => {
  await using api = await DashboardFixture.start();
  const headers = { 'x-forwarded-proto': 'https' };
  const cookie = (await api.ask('/login', { body: { code: await api.newCode() }, headers })).headers.get('set-cookie');
  expect(cookie).toMatch(/^__Host-robustmq-.*; Path=\/;.*; Secure$/);
  expect((await api.ask('/whoami', { cookie: cookie?.split(';')[0] })).status).toBe(200);
  const removed = (await api.ask('/logout', { body: {}, headers })).headers.getSetCookie();
  expect(removed).toEqual([
    expect.stringMatching(/^__Host-.*Max-Age=0/),
    expect.stringMatching(/^robustmq-.*Max-Age=0/),
  ]);
});

it('challenges applications for a password, but opens no dialog in a browser', async () => {
  await using api = await DashboardFixture.start();
  const challenge = async (headers = {}) => (await api.ask('/overview', { headers })).headers.get('www-authenticate');
  expect(await challenge()).toMatch(/^Basic realm=/);
  expect(await challenge({ 'sec-fetch-site': 'none' })).toMatch(/^Cookie /);
  expect(await challenge({ 'x-requested-with': 'fetch' })).toMatch(/^Cookie /);
});

it('answers HEAD wherever it answers GET', async () => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  const head = (path: string) => fetch(api.url(path), { method: 'HEAD', headers: { cookie: api.cookie ?? '' } });
  for (const path of ['/overview', '/openapi.json', '/events/stream?include=overview', '/clients']) {
    const answer = await head(path);
    expect([path, answer.status, await answer.text()]).toEqual([path, 200, '']);
  }
  expect((await head('/publish')).status).toBe(405);
  expect((await api.ask('/overview', { body: {} })).headers.get('allow')).toBe('GET, HEAD');
});

it('the read role sees payloads and changes nothing', async () => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  await api.ask('/publish', { body: { topic: 'door', payload: 'open', retain: true } });
  const ann = { username: 'ann', password: 'x' };
  await api.ask('/users', { body: { ...ann, role: 'read' } });
  api.cookie = (await api.ask('/login', { body: ann })).headers.get('set-cookie')?.split(';')[0];
  expect((await api.ask('/topics/door')).body.retainedMessage.payload.data).toBe('open');
  expect((await api.ask('/retained-messages')).body.items[0].payload.data).toBe('open');
  expect((await api.ask('/topics/door/history')).status).toBe(200);
  const { paths } = (await api.ask('/openapi.json')).body;
  const allowed: string[] = [];
  for (const [path, methods] of Object.entries<object>(paths))
    for (const method of Object.keys(methods).filter((one) => one !== 'get')) {
      const request = { method: method.toUpperCase(), ...(method !== 'delete' && { body: {} }) };
      api.broker.clock.advance('1s'); // the rate limit
      const cookie = path === '/logout' ? '' : api.cookie; // a logout would end the login
      if ((await api.ask(path, { ...request, cookie })).status !== 403) allowed.push(path);
    }
  expect(allowed.sort()).toEqual(['/events/stream/pong', '/login', '/logout']);
});
