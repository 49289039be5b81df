import { expect, it } from '@jest/globals';
import { DashboardFixture } from './dashboard-fixture.js';

const ok = { status: 200 };

it('a user logs in with name and password, has the permissions of the role, and loses access as soon as it is revoked', async () => {
  await using api = await DashboardFixture.start({ nodes: 2 });
  await api.logIn();
  const admin = api.cookie;
  expect(await api.ask('/users', { body: { name: 'ann', password: 'pass: word' } })).toMatchObject(ok);
  const ann = { name: 'ann', password: 'pass: word' };
  expect(await api.ask('/login', { body: ann })).toMatchObject({ status: 403, body: { code: 'NO_ROLE' } });
  expect(await api.ask('/users', { body: { name: 'ann', role: 'operate' } })).toMatchObject(ok);
  expect(await api.ask('/login', { body: { ...ann, password: 'word' } })).toMatchObject({ status: 401 });
  expect(await api.ask('/login', { body: { ...ann, name: 'bob' } })).toMatchObject({ status: 401 });

  const login = await api.ask('/login', { body: ann }, 2);
  expect(login).toMatchObject({ status: 200, body: { name: 'ann', role: 'operate' } });
  const cookie = login.headers.get('set-cookie')?.split(';')[0];
  expect(await api.ask('/bans', { cookie })).toMatchObject(ok);
  expect(await api.ask('/users', { cookie })).toMatchObject({ status: 403, body: { code: 'NOT_ALLOWED' } });

  expect(await api.ask('/users', { body: { name: 'ann', role: 'view' }, cookie: admin })).toMatchObject(ok);
  expect(await api.ask('/bans', { cookie })).toMatchObject({ status: 403 });
  expect(await api.ask('/users?name=ann', { method: 'DELETE' })).toMatchObject(ok);
  expect(await api.ask('/overview', { cookie })).toMatchObject({ status: 401 });
});

it('applications send name and password with each request, and failures are counted', async () => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  await api.ask('/users', { body: { name: 'prometheus', password: 'a:b', role: 'view' } });
  const as = (login: string) => ({ cookie: '', headers: { authorization: `Basic ${btoa(login)}` } });
  expect(await api.ask('/login', as('prometheus:a:b'))).toMatchObject({ status: 200, body: { role: 'view' } });
  for (let i = 0; i < 10; i++) expect((await api.ask('/login', as('prometheus:a'))).status).toBe(401);
  expect((await api.ask('/login', as('prometheus:a:b'))).status).toBe(429);
  expect((await api.ask('/login', { body: { code: await api.newCode() } })).status).toBe(200);
});

it('rules and bans are changed as with the commands, and the response names an invalid field', async () => {
  await using api = await DashboardFixture.start({ set: ['mqtt.acl.rules=["deny all secret/#"]'] });
  await api.logIn();
  expect((await api.ask('/rules')).body).toEqual({
    configured: ['deny all secret/#'],
    items: [],
    otherwise: 'deny',
  });
  const wrong = await api.ask('/rules', { body: { name: '10-ann', rules: ['allow everything'] } });
  expect(wrong).toMatchObject({ status: 400, body: { fields: [{ field: 'rules' }] } });
  const rules = ['allow all user=ann #'];
  expect(await api.ask('/rules', { body: { name: '10-ann', rules } })).toMatchObject(ok);
  expect((await api.ask('/rules')).body.items).toEqual([{ name: '10-ann', rules }]);

  const ban = { kind: 'address', value: '10.0.0.0/8' };
  expect(await api.ask('/bans', { body: { ...ban, forMs: 60_000, reason: 'scanner' } })).toMatchObject(ok);
  expect((await api.ask('/bans')).body.items).toMatchObject([{ ...ban, reason: 'scanner' }]);
  expect(await api.ask('/bans', { body: { ...ban, value: 'a/b' } })).toMatchObject({ status: 400 });
  expect(await api.ask('/bans?kind=address&value=10.0.0.0/8', { method: 'DELETE' })).toMatchObject(ok);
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
  const { body } = await api.ask('/rules/try', { body: { name: '10', rules: ['allow subscribe c'] } });
  expect(body).toEqual({
    say: 'Clients would gain 1 permission.',
    items: [
      {
        client: 'app',
        node: 2,
        change: 'gained',
        does: 'subscribe',
        topic: 'c',
        say: 'app would be allowed to read c.',
      },
    ],
    more: 0,
    missing: [],
  });
  expect((await api.ask('/rules')).body.items).toEqual([]);
  const wrong = await api.ask('/rules/try', { body: { name: '10', rules: ['allow everything'] } });
  expect(wrong).toMatchObject({ status: 400, body: { fields: [{ field: 'rules' }] } });
});

it('says that the first rule changes the default, before it is added', async () => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  expect((await api.ask('/rules')).body).toMatchObject({ otherwise: 'allow', isOpenUntilFirstRule: true });
  const { body } = await api.ask('/rules/try', { body: { name: '10', rules: ['deny publish client=plc-6 #'] } });
  expect(body.say).toContain('the first rule changes the default');
});

it('lists who changed what, newest first, without rejected changes', async () => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  await api.ask('/users', { body: { name: 'ann', password: 'x', role: 'view' } });
  api.broker.clock.advance('1s');
  await api.ask('/rules', { body: { name: '10', rules: ['nonsense'] } });
  await api.ask('/bans', { body: { kind: 'client', value: 'press-4' } });
  const { items } = (await api.ask('/changes')).body;
  expect(items).toMatchObject([
    { who: 'admin', from: expect.stringContaining('127.0.0.1'), what: 'banned the client press-4' },
    { who: 'admin', what: 'set the password of the user ann, who has the role view' },
  ]);
});
