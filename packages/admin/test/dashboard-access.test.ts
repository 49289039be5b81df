import { expect, it } from '@jest/globals';
import { DashboardFixture } from './dashboard-fixture.js';

const ok = { status: 200 };
const created = { status: 201 };

it('a user logs in with name and password, has the permissions of the role, and loses access as soon as it is revoked', async () => {
  await using api = await DashboardFixture.start({ nodes: 2 });
  await api.logIn();
  const admin = api.cookie;
  expect(await api.ask('/users', { body: { username: 'ann', password: 'pass: word' } })).toMatchObject(created);
  const ann = { username: 'ann', password: 'pass: word' };
  expect(await api.ask('/login', { body: ann })).toMatchObject({ status: 403, body: { code: 'ROLE_REQUIRED' } });
  expect(await api.ask('/users/ann', { method: 'PUT', body: { role: 'operate' } })).toMatchObject(ok);
  expect(await api.ask('/login', { body: { ...ann, password: 'word' } })).toMatchObject({ status: 401 });
  expect(await api.ask('/login', { body: { ...ann, username: 'bob' } })).toMatchObject({ status: 401 });

  const login = await api.ask('/login', { body: ann }, 2);
  expect(login).toMatchObject({ status: 200, body: { username: 'ann', role: 'operate' } });
  const cookie = login.headers.get('set-cookie')?.split(';')[0];
  expect(await api.ask('/bans', { cookie })).toMatchObject(ok);
  expect(await api.ask('/users', { cookie })).toMatchObject({ status: 403, body: { code: 'PERMISSION_DENIED' } });

  expect(await api.ask('/users/ann', { method: 'PUT', body: { role: 'view' }, cookie: admin })).toMatchObject(ok);
  expect(await api.ask('/bans', { cookie })).toMatchObject({ status: 403 });
  expect(await api.ask('/users/ann', { method: 'DELETE' })).toMatchObject(ok);
  expect(await api.ask('/overview', { cookie })).toMatchObject({ status: 401 });
});

it('applications send name and password with each request, and failures are counted', async () => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  await api.ask('/users', { body: { username: 'prometheus', password: 'a:b', role: 'view' } });
  const as = (login: string) => ({ cookie: '', headers: { authorization: `Basic ${btoa(login)}` } });
  expect(await api.ask('/whoami', as('prometheus:a:b'))).toMatchObject({ status: 200, body: { role: 'view' } });
  for (let i = 0; i < 10; i++) expect((await api.ask('/whoami', as('prometheus:a'))).status).toBe(401);
  expect((await api.ask('/whoami', as('prometheus:a:b'))).status).toBe(429);
  expect((await api.ask('/login', { body: { code: await api.newCode() } })).status).toBe(200);
});

it('rules and bans are changed as with the commands, and the response names an invalid field', async () => {
  await using api = await DashboardFixture.start({ set: ['mqtt.acl.rules=["deny all secret/#"]'] });
  await api.logIn();
  expect((await api.ask('/authorization/rules')).body).toEqual({
    rulesFromConfigFile: ['deny all secret/#'],
    items: [],
    decisionIfNoRuleMatches: 'deny',
    deniesOnceAnyRuleExists: false,
  });
  const wrong = await api.ask('/authorization/rules', { body: { name: '10-ann', rules: ['allow everything'] } });
  expect(wrong).toMatchObject({ status: 400, body: { errors: [{ field: 'rules' }] } });
  const rules = ['allow all user=ann #'];
  expect(await api.ask('/authorization/rules', { body: { name: '10-ann', rules } })).toMatchObject(created);
  expect((await api.ask('/authorization/rules')).body.items).toEqual([
    { name: '10-ann', rules, revision: expect.any(Number) },
  ]);

  const ban = { kind: 'address', value: '10.0.0.0/8' };
  expect(await api.ask('/bans', { body: { ...ban, durationSeconds: 60, reason: 'scanner' } })).toMatchObject(created);
  expect((await api.ask('/bans')).body.items).toMatchObject([{ ...ban, reason: 'scanner' }]);
  expect(await api.ask('/bans', { body: { ...ban, value: 'a/b' } })).toMatchObject({ status: 400 });
  expect(await api.ask('/bans/address/10.0.0.0%2F8', { method: 'DELETE' })).toMatchObject(ok);
  expect((await api.ask('/bans')).body.items).toEqual([]);
});

it('previews which clients new rules would block, on all nodes', async () => {
  await using api = await DashboardFixture.start({
    nodes: 2,
    set: ['mqtt.acl.rules=["allow all a/#"]'],
    broker: { auth: { acl: { rules: ['allow all a/#'] } } },
  });
  await api.logIn();
  const [here, there] = api.brokers;
  await (await here?.connect({ clientId: 'hub' }))?.subscribe('a/b');
  await (await there?.connect({ clientId: 'app' }))?.subscribe('c');
  const { body } = await api.ask('/authorization/rules?dryRun=true', {
    body: { name: '10', rules: ['allow subscribe c'] },
  });
  expect(body).toMatchObject({
    message: 'Clients would gain 1 permission.',
    permissionChanges: [
      {
        clientId: 'app',
        nodeId: 2,
        change: 'gained',
        action: 'subscribe',
        topic: 'c',
        message: 'app would be allowed to read c.',
      },
    ],
    omittedChangeCount: 0,
    unreachableNodes: [],
  });
  expect((await api.ask('/authorization/rules')).body.items).toEqual([]);
  const wrong = await api.ask('/authorization/rules?dryRun=true', {
    body: { name: '10', rules: ['allow everything'] },
  });
  expect(wrong).toMatchObject({ status: 400, body: { errors: [{ field: 'rules' }] } });
});

it('says that the first rule changes the default, before it is added', async () => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  expect((await api.ask('/authorization/rules')).body).toMatchObject({
    decisionIfNoRuleMatches: 'allow',
    deniesOnceAnyRuleExists: true,
  });
  const { body } = await api.ask('/authorization/rules?dryRun=true', {
    body: { name: '10', rules: ['deny publish client=plc-6 #'] },
  });
  expect(body.warnings[0]).toContain('the first rule changes the default');
});

it('lists who changed what, newest first, without rejected changes', async () => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  await api.ask('/users', { body: { username: 'ann', password: 'x', role: 'view' } });
  api.broker.clock.advance('1s');
  await api.ask('/authorization/rules', { body: { name: '10', rules: ['nonsense'] } });
  await api.ask('/bans', { body: { kind: 'client', value: 'press-4' } });
  const { items } = (await api.ask('/audit')).body;
  expect(items).toMatchObject([
    { user: 'admin', sourceHost: expect.stringContaining('127.0.0.1'), message: 'banned the client press-4' },
    { user: 'admin', message: 'added the user ann, who has the role view' },
  ]);
});

it('adds a full batch of users, each with a hash and its own claims', async () => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  const usernames = Array.from({ length: 1000 }, (_, i) => `pump${i}`);
  const claimsOf = (name: string) => Object.fromEntries(Array.from({ length: 16 }, (_, i) => [`claim${i}`, name]));
  const body = {
    usernames,
    hashes: usernames.map((salt) => ({ hash: 'ab'.repeat(32), salt })),
    hashAlgorithm: { name: 'sha256', saltPosition: 'suffix' },
    claims: usernames.map(claimsOf),
  };
  expect(await api.ask('/user-batches', { body })).toMatchObject({ status: 200 });
  expect((await api.ask('/users/pump999')).body).toMatchObject({ hasPassword: true, claims: claimsOf('pump999') });
  const tooMany = { usernames, claims: Array(70_000).fill({ a: 'b' }) };
  expect(await api.ask('/user-batches', { body: tooMany })).toMatchObject({ status: 413 });
});

it.each(['/users', '/bans', '/authorization/rules'])('refuses an oversized cursor of %s', async (path) => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  const cursor = Buffer.from(JSON.stringify('x'.repeat(70_000))).toString('base64url');
  expect(await api.ask(`${path}?cursor=${cursor}`)).toMatchObject({ status: 413 });
});
