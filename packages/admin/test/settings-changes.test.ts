// What `reload` and the `config` commands do with edits, mistakes, and settings that await a restart.

import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { hashPassword } from '@robustmq/mqtt-broker';
import { ConfiguredServer, type Services, startServices } from './configured-server.js';

let services: Services;
beforeAll(async () => {
  services = await startServices();
});
afterAll(() => services.close());

const result = (outcome: number | string, pattern = /^/) => ({ outcome, text: expect.stringMatching(pattern) });
const SESSION = { clientId: 'device', cleanStart: false, properties: { sessionExpiryInterval: 3600 } };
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

it('applies a new authorizer together with the rules that rely on it, and keeps its metric', async () => {
  await using server = await ConfiguredServer.start(rules('allow all old', 'allow all both'));
  const topics = ['old', 'both', 'new', 'payroll'];
  const file = (path: string) => ({
    ...rules('deny all old', 'allow all #'),
    'mqtt.acl.http.url': `http://${services.address}/${path}`,
  });
  for (const path of ['first', 'second']) {
    expect((await server.apply(file(path))).text).not.toMatch(/restart/i);
    expect(await server.readable(topics)).toEqual(['both', 'new']);
  }
  const metrics = await (await fetch(`http://${server.node.addresses.get('http')}/metrics`)).text();
  expect(metrics).toMatch(/http_authorizer_answers_total\{.*outcome="deny".*\} 2\n/);
});

it('refuses new rules as a whole while their stricter default is not confirmed', async () => {
  await using server = await ConfiguredServer.start({ 'mqtt.acl.default': 'allow', ...rules('deny all payroll') });
  const topics = ['payroll', 'granted', 'denied', 'unlisted'];
  server.write({ 'mqtt.acl.default': 'deny', ...rules('allow all granted', 'deny all denied'), 'log.level': 'warn' });
  expect(await server.run('reload')).toEqual(result('CONFIG_INVALID', /mqtt.acl.default.*`reload --yes`/));
  expect(await server.run('status')).toEqual(result(0, /was not reloaded.*`reload --yes`/s));
  expect([await server.readable(topics), server.node.config.log.level]).toEqual([topics.slice(1), 'info']);
  await server.run('reload --yes');
  expect(await server.readable(topics)).toEqual(['granted']);
  expect((await server.run('status')).text).not.toMatch(/not reloaded/);
});

it('adds a claim with its rules and quota after a confirmation, which SIGHUP cannot give', async () => {
  await using server = await ConfiguredServer.start({ ...services.jwt, ...rules('allow all old') });
  const login = services.login('ann', { tenant: 'acme' });
  const readable = () => server.readable(['acme/in', 'beta/in', 'old'], login);
  const device = server.open();
  await device.connect({ clientId: 'device', ...login });
  server.write({
    ...services.jwt,
    'mqtt.auth.jwt.claims': ['tenant'],
    ...rules(`allow all \${claim.tenant}/in`),
    quotas: { tenants: { per: 'claim.tenant', max_sessions: 5 } },
  });
  const named = result(0, /disconnects 1 client of node 1 \(device\)/);
  expect(await server.run('reload --dry-run')).toEqual(named);
  expect(await server.run('reload', { isTerminal: true, input: 'n\n' })).toEqual(result('DECLINED'));
  await expect(server.node.reloader.reload('SIGHUP')).rejects.toThrow(/mqtt.auth.jwt.claims.*`reload --yes`/);
  expect([await readable(), device.take()]).toEqual([['old'], []]);
  expect(await server.run('reload --yes')).toEqual(named);
  expect(await device.receive('disconnect')).toMatchObject({ reasonCode: 0x89 });
  expect([await readable(), Object.keys(server.node.config.quotas)]).toEqual([['acme/in'], ['tenants']]);
});

it('counts what narrower rules delete, also if the password of the user changes with them', async () => {
  const users = async (password: string) => ({ 'mqtt.auth.users': { ann: await hashPassword(password) } });
  await using server = await ConfiguredServer.start({ ...(await users('secret')), ...rules('allow all a') });
  const device = server.open();
  await device.connect({ username: 'ann', password: 'secret', ...SESSION });
  await device.subscribe('a', { qos: 1 });
  const file = { ...(await users('other')), ...rules('allow all b') };
  expect(await server.apply(file, '')).toEqual(result('NOT_SAFE', /deletes data; clients lose permissions/));
});

it('counts the sessions that another source of user names would lock, and names the remedy', async () => {
  await using server = await ConfiguredServer.start(services.jwt);
  const device = server.open();
  await device.connect({ ...services.login('ann', { name: 'anna' }), ...SESSION });
  device.disconnect();
  await device.closed;
  const file = { ...services.jwt, 'mqtt.auth.jwt.username_claim': 'name' };
  const counted = /1 persistent session of node 1 will refuse .*clients release/;
  server.write(file);
  expect(await server.run('reload --dry-run')).toEqual(result(0, counted));
  expect(await server.apply(file, '--dry-run')).toEqual(result(0, counted));
  expect(await server.apply(file, '')).toEqual(result('NOT_SAFE', /log in again.*username_claim/s));
});

it.each([
  ['an unreadable password file', { 'mqtt.auth.password_file': '/missing/passwords' }, /missing\/passwords/],
  [
    'an edited listener',
    { 'mqtt.listeners.tcp.auth.anonymous': 'nowhere' },
    /listeners.tcp.auth.anonymous awaits a restart/,
  ],
  ['a new plug-in', { 'mqtt.plugins': ['/plugin.mjs'] }, /mqtt.plugins awaits a restart/],
])('refuses new rules beside %s', async (_, edit, reason) => {
  await using server = await ConfiguredServer.start(rules('allow all old'));
  server.write({ ...edit, ...rules('allow all new') });
  expect(await server.run('reload --yes')).toEqual(result('CONFIG_INVALID', reason));
  expect(await server.readable(['old', 'new'])).toEqual(['old']);
});

it('a refused reload still reads the password file, and `config apply` is refused too', async () => {
  const passwords = `${services.passwordFile}-2`;
  writeFileSync(passwords, `ann:${await hashPassword('secret')}\n`);
  const file = { 'mqtt.auth.password_file': passwords, ...rules('allow all old') };
  await using server = await ConfiguredServer.start(file);
  const ann = { username: 'ann', password: 'secret' };
  expect(await server.readable(['old'], ann)).toEqual(['old']);
  const edited = { ...file, 'mqtt.listeners.tcp.auth.anonymous': 'nowhere' };
  server.write(edited);
  expect(await server.run('reload')).toEqual(result(0, /restart required: mqtt.listeners.tcp.auth.anonymous/));
  expect(await server.apply({ ...file, ...rules('allow all #') })).toEqual(
    result('CONFIG_INVALID', /awaits a restart/),
  );
  writeFileSync(passwords, `bob:${await hashPassword('secret')}\n`);
  server.write({ ...edited, ...rules('allow all #') });
  expect(await server.run('reload')).toEqual(result('CONFIG_INVALID', /awaits a restart/));
  expect(await server.readable(['old'], ann)).toEqual([]);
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

it('keeps the queue of a client that is anonymous only until the first login', async () => {
  await using server = await ConfiguredServer.start();
  const login = services.login('ann', {});
  const session = { ...login, ...SESSION };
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
  expect(await server.open().connect(SESSION)).toMatchObject({ reasonCode: 0x87 });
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

it('a reload that lacks a confirmation still reads the password file', async () => {
  const passwords = `${services.passwordFile}-3`;
  writeFileSync(passwords, `ann:${await hashPassword('secret')}\n`);
  await using server = await ConfiguredServer.start({ 'mqtt.auth.password_file': passwords });
  const readable = () => server.readable(['a'], { username: 'ann', password: 'secret' });
  expect(await readable()).toEqual(['a']);
  writeFileSync(passwords, `bob:${await hashPassword('secret')}\n`);
  server.write({ 'mqtt.auth.password_file': passwords, 'journal.retention': '1d' });
  expect(await server.run('reload')).toEqual(result('CONFIG_INVALID', /journal.retention.*`reload --yes`/));
  expect(await readable()).toEqual([]);
});

it('a limit that is held back needs no answer on a terminal, but another value of it does', async () => {
  await using server = await ConfiguredServer.start();
  const declining = { isTerminal: true, input: 'n\n' };
  server.write({ 'journal.retention': '1d' });
  await server.restart();
  server.write({ 'journal.retention': '1d', ...rules('allow all a') });
  expect(await server.run('reload', declining)).toEqual(result(0, /applied: mqtt.acl.rules; journal.retention keeps/));
  expect(await server.run('reload --yes --dry-run')).toEqual(result(0, /would apply journal.retention/));
  server.write({ 'journal.retention': '2d', ...rules('allow all a') });
  expect(await server.run('reload', declining)).toEqual(result('DECLINED'));
  expect(await server.run('reload')).toEqual(result('CONFIG_INVALID'));
  server.write(rules('allow all a'));
  await server.run('reload');
  expect((await server.run('status')).text).not.toMatch(/held back/);
});

it.each([
  ['of the dead letters', {}, 'refused', '$refused/#'],
  ['that was removed', { 'streams.logs': { filter: 'logs/#' } }, 'logs', 'logs/#'],
])('a new table needs a confirmation to shorten the retention of the stream %s', async (_, file, name, filter) => {
  await using server = await ConfiguredServer.start(file);
  server.write({});
  expect(await server.run('reload')).toEqual(result(0));
  server.write({ [`streams.${name}`]: { filter, retention: '1h' } });
  expect(await server.run('reload')).toEqual(result('CONFIG_INVALID', /streams.\w+.retention may delete/));
  await server.restart();
  expect(server.node.config.streams[name]?.retention_ms).toBeGreaterThan(3_600_000);
});

it('a bridge that returns to its queue needs a confirmation for a shorter `max_age`', async () => {
  const bridge = { url: `http://${services.address}/in`, out: ['a'] };
  await using server = await ConfiguredServer.start({ 'bridges.erp': bridge });
  server.write({});
  expect(await server.run('reload')).toEqual(result(0));
  server.write({ 'bridges.erp': { ...bridge, max_age: '1h' } });
  expect(await server.run('reload')).toEqual(result('CONFIG_INVALID', /bridges.erp.max_age may delete/));
  await server.restart();
  expect(server.node.config.bridges['erp']).not.toHaveProperty('max_age');
});

it('a removed table needs a confirmation to return the dead letters to their default retention', async () => {
  await using server = await ConfiguredServer.start({ 'streams.refused': { filter: '$refused/#', retention: '365d' } });
  const kept = result(0, /\[streams.refused]\nfilter = "\$refused\/#"\nretention = "365d"/);
  server.write({});
  expect(await server.run('reload')).toEqual(result('CONFIG_INVALID', /streams.refused.retention may delete/));
  await server.restart();
  expect(await server.run('config export')).toEqual(kept);
  expect(await server.run('reload')).toEqual(result(0, /streams.refused.retention keeps/));
  expect(await server.run('config export')).toEqual(kept);
  server.write({ confirm: ['streams.refused.retention=30d'] });
  await server.restart();
  expect(server.node.config.streams).toEqual({});
});

describe('A claim that no login supplies', () => {
  const withClaim = (name: string) => rules(`allow all \${claim.${name}}/#`);
  const refusal = /"tennant", which no login supplies/;
  const startWithUser = async () => {
    const server = await ConfiguredServer.start(withClaim('tenant'));
    expect(await server.run('users add ann --generate --claim tenant=acme')).toEqual(result(0));
    return server;
  };

  it('fails `config check` and a start if its rule or its quota is new', async () => {
    await using server = await startWithUser();
    const quota = { ...withClaim('tenant'), 'quotas.all': { per: 'claim.tennant', max_sessions: 5 } };
    for (const file of [withClaim('tennant'), quota]) {
      server.write(file);
      for (const command of ['reload', 'config check'])
        expect(await server.run(command)).toEqual(result('CONFIG_INVALID', refusal));
      await expect(server.restart()).rejects.toThrow(refusal);
      server.write(withClaim('tenant'));
      await server.restart();
    }
  });

  it('lets a server start that has run with it', async () => {
    await using server = await startWithUser();
    await server.run('users add bob --generate --claim site=north');
    await server.run('users delete ann --yes');
    await server.restart();
    expect(await server.run('config check')).toEqual(result(0));
  });

  it('lets a server start that has no record, and so does a shorter retention', async () => {
    await using server = await startWithUser();
    await server.node.facts.meta?.put('settings/had-rules/1', Buffer.from('{"hasRules":true}')); // as 0.15.0 writes it
    server.write({ ...withClaim('tennant'), 'journal.retention': '1h' });
    await server.restart();
    expect(server.node.config.journal.retention_ms).toBe(3_600_000);
  });
});

it("keeps a node's refusal of anonymous clients, unless the stored file admits them", async () => {
  await using server = await ConfiguredServer.start({ 'mqtt.auth.anonymous': 'nowhere' });
  expect(await server.apply({ 'journal.retention': '30d' }, '')).toEqual(result(0));
  await server.restart();
  expect(await server.readable(['a'])).toEqual([]);
  await server.apply({ 'mqtt.auth.anonymous': 'loopback' });
  expect(await server.readable(['a'])).toEqual(['a']);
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
