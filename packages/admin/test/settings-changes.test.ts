// What `reload` and the `config` commands do with edits, mistakes, and settings that await a restart.

import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { healthProblems } from '@robustmq/roles';
import { ConfiguredServer, type Services, startServices } from './configured-server.js';

let services: Services;
beforeAll(async () => {
  services = await startServices();
});
afterAll(() => services.close());

const result = (outcome: number | string, pattern = /^/) => ({ outcome, text: expect.stringMatching(pattern) });
const rules = (...lines: string[]) => ({ 'mqtt.acl.rules': lines });

it('a terminal asks unless the change is harmless, and a script only for a risk', async () => {
  await using server = await ConfiguredServer.start();
  const declining = { isTerminal: true, input: 'n\n' };
  const longer = { 'journal.retention': '30d' };
  expect(await server.apply(longer, '', declining)).toEqual(result(0));
  const closed = { ...longer, 'mqtt.auth.anonymous': 'nowhere' };
  expect(await server.apply(closed, '', declining)).toEqual(result('DECLINED'));
  expect(await server.apply(closed, '')).toEqual(result(0));
  expect(await server.run('config rollback')).toEqual(result('NOT_SAFE', /drops a protection in mqtt.auth.anonymous/));
  expect(await server.run('config rollback', { isTerminal: true, input: 'y\n' })).toEqual(result(0));
});

it('warns of a file that brings back a grant which a revision has removed', async () => {
  await using server = await ConfiguredServer.start();
  const exported = rules('allow all user=contractor plant/#', 'allow all a');
  await server.apply(exported);
  await server.apply(rules('allow all a'));
  expect((await server.apply(rules('allow all a', 'allow all b'))).text).not.toMatch(/brings back/);
  const warning = /brings back the rule "allow all user=contractor plant\/#", which \S+.* removed in revision 2\. /;
  expect(await server.apply({ ...exported, 'journal.retention': '30d' }, '')).toEqual(result(0, warning));
  expect((await server.apply(exported)).text).not.toMatch(/brings back/);
});

it('denies at once, and grants only when the new authorizer runs', async () => {
  await using server = await ConfiguredServer.start(rules('allow all old', 'allow all both'));
  const topics = ['old', 'both', 'new', 'payroll'];
  const file = { ...rules('deny all old', 'allow all #'), 'mqtt.acl.http.url': `http://${services.address}/` };
  expect(await server.apply(file)).toEqual(result(0, /Restart node 1 for mqtt.acl.http.url, mqtt.acl.rules/));
  expect(await server.readable(topics)).toEqual(['both']);
  await server.restart();
  expect(await server.readable(topics)).toEqual(['both', 'new']);
});

it('holds back new rules with the stricter default that they were written for', async () => {
  await using server = await ConfiguredServer.start({ 'mqtt.acl.default': 'allow', ...rules('deny all payroll') });
  const topics = ['payroll', 'granted', 'denied', 'unlisted'];
  server.write({ 'mqtt.acl.default': 'deny', ...rules('allow all granted', 'deny all denied') });
  const reload = await server.run('reload');
  expect(reload).toEqual(result(0, /without a confirmation.*mqtt.acl.default, mqtt.acl.rules. Run `reload --yes`/));
  expect(reload.text).not.toMatch(/restart/);
  expect(await server.run('status')).toEqual(result(0, /held back until `reload --yes`.*mqtt.acl.rules/));
  expect(await server.run('config export')).toEqual(result(0, /mqtt.acl.rules awaits `reload --yes`/));
  expect(await server.readable(topics)).toEqual(['granted', 'unlisted']);
  await server.run('reload --yes');
  expect(await server.readable(topics)).toEqual(['granted']);
  expect((await server.run('status')).text).not.toMatch(/held back/);
});

it('adds a claim to a running login, and holds back only the quota that uses it', async () => {
  await using server = await ConfiguredServer.start({
    ...services.jwt,
    ...rules('allow all acme/in', 'allow all old'),
  });
  const readable = () =>
    server.readable(['acme/in', 'beta/in', 'old', 'new'], services.login('ann', { tenant: 'acme' }));
  server.write({
    ...services.jwt,
    'mqtt.auth.jwt.claims': ['tenant'],
    ...rules(`allow all \${claim.tenant}/in`, 'allow all new'),
    quotas: { tenants: { per: 'claim.tenant', max_sessions: 5 }, users: { max_sessions: 5 } },
  });
  expect(await server.run('reload')).toEqual(result(0, /applied: mqtt.auth.jwt.claims, mqtt.acl.rules/));
  expect(await server.run('reload')).toEqual(result(0, /restart required: quotas.tenants/));
  expect([await readable(), Object.keys(server.node.config.quotas)]).toEqual([['acme/in', 'new'], ['users']]);
});

it('counts a delayed message that lacks an added claim only if a change revokes it', async () => {
  await using server = await ConfiguredServer.start({ ...services.jwt, ...rules('allow all acme/#') });
  const device = server.open();
  await device.connect(services.login('ann', { tenant: 'acme' }));
  device.publish({ topicName: '$delayed/3600/acme/late', qos: 1 });
  await device.receive('puback');
  const file = (...first: string[]) => ({
    ...services.jwt,
    'mqtt.auth.jwt.claims': ['tenant'],
    ...rules(...first, `allow all \${claim.tenant}/#`),
  });
  await server.apply(file());
  expect(await server.apply(file('allow all new'), '')).toEqual(result(0));
  expect(await server.apply(file('deny all user=ann #'), '--dry-run')).toEqual(result(0, /delete 1 delayed message/));
});

it('grants nothing new to anonymous clients that the new file refuses', async () => {
  await using server = await ConfiguredServer.start({ ...services.jwt, ...rules('allow all old') });
  await server.apply({ ...services.jwt, 'mqtt.auth.anonymous': 'nowhere', ...rules('allow all #') });
  expect(await server.readable(['old', 'new'])).toEqual(['old']);
  expect(await server.readable(['old', 'new'], services.login('ann', {}))).toEqual(['old', 'new']);
});

it('keeps the queue of a client that is anonymous only until the first login runs', async () => {
  await using server = await ConfiguredServer.start();
  const login = services.login('ann', {});
  const device = { clientId: 'device', cleanStart: false, properties: { sessionExpiryInterval: 3600 } };
  const session = { ...login, ...device };
  const first = server.open();
  await first.connect(session);
  await first.subscribe('to/ann', { qos: 1 });
  first.disconnect();
  await first.closed;
  const publisher = server.open();
  await publisher.connect();
  publisher.publish({ topicName: 'to/ann', payload: 'kept', qos: 1 });
  await publisher.receive('puback');

  const applied = await server.apply({ ...services.jwt, ...rules(`allow all to/\${username}`) }, '');
  expect([applied.outcome, /would delete/.test(applied.text)]).toEqual([0, false]);
  expect(await server.run('reload')).toEqual(result(0));
  await expect(server.readable(['to/ann'], login)).rejects.toThrow();
  const early = server.open();
  await expect(early.connect(device)).rejects.toThrow('was closed');

  await server.restart();
  const late = server.open();
  expect(await late.connect(session)).toMatchObject({ sessionPresent: true });
  expect(String((await late.receive('publish')).payload)).toBe('kept');
});

it('corrects a mistyped list claim without a restart', async () => {
  await using server = await ConfiguredServer.start({ ...services.jwt, ...rules('allow all a') });
  for (const name of ['gruops', 'groups'])
    await server.apply({
      ...services.jwt,
      'mqtt.auth.jwt.claims': [name],
      'mqtt.auth.jwt.list_claims': [name],
      ...rules(`allow all \${claim.${name}}`),
    });
  expect(await server.readable(['a', 'b', 'c'], services.login('ann', { groups: ['a', 'b'] }))).toEqual(['a', 'b']);
});

it('asks a terminal before it keeps clients out, and reports them until the rules are restored', async () => {
  await using server = await ConfiguredServer.start();
  const device = server.open();
  await device.connect({ clientId: 'device', ...services.login('ann', {}) });
  await device.subscribe('to/ann', { qos: 1 });
  server.write({ ...services.jwt, ...rules(`allow all to/\${username}`) });
  const named = result(0, /disconnects 1 client of node 1 \(device\) until you restart/);
  expect(await server.run('reload --dry-run')).toEqual(named);
  expect(await server.run('reload', { isTerminal: true, input: 'n\n' })).toEqual(result('DECLINED'));
  expect(await server.run('reload')).toEqual(named);
  expect(await device.receive('disconnect')).toMatchObject({ reasonCode: 0x89 });
  const problems = async () => healthProblems(await server.node.health.report());
  expect(await problems()).toEqual([expect.stringMatching(/restart this broker, or restore the previous rules/)]);
  server.write(services.jwt);
  await server.run('reload');
  expect([await problems(), await server.readable(['to/ann'])]).toEqual([[], ['to/ann']]);
});

it('judges by the sent name before the first password login, except for the consumers of a queue', async () => {
  await using server = await ConfiguredServer.start(rules('allow all to/#'));
  const guest = server.open();
  await guest.connect({ clientId: 'guest', username: 'guest' });
  await guest.subscribe('to/all');
  const file = {
    'mqtt.auth.password_file': services.passwordFile,
    'queues.jobs': { filter: 'to/ann', consumers: ['ann'] },
    ...rules('deny all user=guest #', 'allow all to/all', `allow all +/\${username}`),
  };
  expect(await server.apply(file, '')).toEqual(result(0, /guest would no longer be allowed to read to.all/));
  expect(await server.run('reload')).toEqual(result(0, /unless users are stored, names are not verified/));
  expect(await server.readable(['to/ann', 'to/bob', 'new/ann'], { username: 'ann' })).toEqual(['to/ann']);
  await expect(server.readable(['$share/jobs/to/ann'], { username: 'ann' })).rejects.toThrow();
});

it('keeps the persistent session of a client that sends no name before the first password login', async () => {
  await using server = await ConfiguredServer.start();
  const [device, guest] = [server.open(), server.open()];
  const session = { clientId: 'device', cleanStart: false, properties: { sessionExpiryInterval: 3600 } };
  await device.connect(session);
  await guest.connect({ clientId: 'guest' });
  for (const client of [device, guest]) await client.subscribe('to/ann', { qos: 1 });
  server.write({ 'mqtt.auth.password_file': services.passwordFile, ...rules(`allow all to/\${username}`) });
  expect(await server.run('reload')).toEqual(result(0, /disconnects 1 client of node 1 \(device\)/));
  expect(await device.receive('disconnect')).toMatchObject({ reasonCode: 0x89 });
  const [publisher, named] = [server.open(), server.open()];
  await publisher.connect({ clientId: 'publisher', username: 'ann' });
  publisher.publish({ topicName: 'to/ann', payload: 'kept', qos: 1 });
  await publisher.receive('puback');
  await expect(server.open().connect(session)).rejects.toThrow('was closed');
  await named.connect({ ...session, username: 'ann' });
  expect(String((await named.receive('publish')).payload)).toBe('kept');
});

it('keeps a subscription whose grant waits again', async () => {
  await using server = await ConfiguredServer.start({ ...services.jwt, ...rules('allow all old') });
  const file = { ...services.jwt, 'mqtt.auth.anonymous': 'nowhere', ...rules('allow all old', 'allow all new') };
  expect(await server.apply(file, '')).toEqual(result(0, /grants for anonymous clients await the restart/));
  const device = server.open();
  await device.connect(services.login('ann', {}));
  await device.subscribe('#', { qos: 1 });
  expect(await server.apply({ ...file, 'mqtt.auth.jwt.issuer': 'one' }, '')).toEqual(result(0, /disconnects 1 client/));
  expect(await device.receive('disconnect')).toMatchObject({ reasonCode: 0x89 });
});

it('fails one reload for an edit that the stored file overrides, and warns of it afterwards', async () => {
  await using server = await ConfiguredServer.start();
  await server.apply(rules('allow all a'));
  server.write({ ...rules('allow all b'), 'log.level': 'warn' });
  await server.apply(rules('allow all c')); // this reads the node's file too
  expect(await server.run('reload')).toEqual(result('CONFIG_INVALID', /overrides it: mqtt.acl.rules.*config apply/));
  expect(server.node.config.log.level).toBe('warn');
  expect(await server.run('reload')).toEqual(result(0));
  const warning = /overrides this node's own mqtt.acl.rules/;
  expect(await server.run('config check')).toEqual(result(0, warning));
  await server.restart();
  expect(server.warnings).toContainEqual(expect.stringMatching(warning));
  for (const own of [rules('allow all c'), {}]) {
    server.write(own);
    expect(await server.run('reload')).toEqual(result(0));
  }
});

it('exports no secret, and escapes the stored text only on a terminal', async () => {
  const bridge = { url: `http://${services.address}/in`, out: ['a'], headers: { authorization: 'hunter2' } };
  await using server = await ConfiguredServer.start({ 'bridges.erp': bridge });
  const { text } = await server.run('config export');
  expect([text.includes('[bridges.erp]'), text.includes('hunter2')]).toEqual([true, false]);
  await server.apply(`${text}\n# \u200f\n`);
  expect((await server.run('config export')).text).toBe(`${text}\n# \u200f`);
  expect((await server.run('config export', { isTerminal: true })).text).toContain('\\u200f');
});

it("refuses a file that contradicts a node's listener", async () => {
  await using server = await ConfiguredServer.start({ 'mqtt.listeners.tcp.auth.password_file': services.passwordFile });
  expect(await server.apply({ 'mqtt.auth.order': ['http'] })).toEqual(result('CONFIG_INVALID', /listener tcp/));
});

it('rolls back while the broker cannot use the revision, and shows how the revisions differ', async () => {
  await using server = await ConfiguredServer.start();
  const passwords = join(server.directory, 'passwords');
  writeFileSync(passwords, '');
  await server.apply({ 'journal.retention': '10d' });
  await server.apply({ 'journal.retention': '30d', 'mqtt.auth.password_file': passwords });
  rmSync(passwords);
  const serving = server.restart();
  await Promise.race([serving, server.warns(/cannot use revision 2/)]);
  expect(await server.run('config rollback')).toEqual(result('NOT_SAFE', /lowers or tightens journal.retention/));
  expect(await server.run('config rollback --yes')).toEqual(result(0, /"30d" -> "10d"/));
  await serving;
});

it('keeps the metadata running if a valid revision fails the start of the broker', async () => {
  await using server = await ConfiguredServer.start({ 'storage.rules': ['level'] });
  await server.apply({ 'streams.a': { filter: 'a/#', store: 'level' } });
  await server.apply({ 'journal.retention': '30d' });
  server.write({}); // now nothing opens the storage that has the stream's messages
  const serving = server.restart();
  await Promise.race([serving, server.warns(/cannot use revision 2/)]);
  expect(await server.run('config history')).toEqual(result(0, /accepts no clients/));
  expect(await server.run('config rollback --yes')).toEqual(result(0));
  await serving;
});
