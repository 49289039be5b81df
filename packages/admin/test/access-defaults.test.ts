// Settings that would leave access open: a file is refused, but what is stored already keeps working.

import { expect, it } from '@jest/globals';
import { healthProblems } from '@robustmq/roles';
import { runCommand } from './command-runner.js';
import { ConfiguredServer } from './configured-server.js';

const result = (outcome: number | string, pattern = /^/) => ({ outcome, text: expect.stringMatching(pattern) });
const refused = (pattern: RegExp) => ({ outcome: expect.any(String), text: expect.stringMatching(pattern) });

/** Stores a revision without the checks of `config apply`, as release 0.14.0 may have. */
async function storeUnchecked(server: ConfiguredServer, text: string): Promise<void> {
  const value = Buffer.from(JSON.stringify({ revision: 1, createdAtMs: 1, user: 'a', text, secrets: [], changed: [] }));
  for (const key of ['settings/revisions/0000000001', 'settings/active/current'])
    await server.node.facts.meta?.put(key, value);
}

it('jwks_url needs an audience, but a stored configuration without one refuses only tokens', async () => {
  const file =
    'mqtt.auth.anonymous = "loopback"\nmqtt.auth.jwt = { jwks_url = "https://a.invalid", algorithms = ["RS256"] }';
  const why = /jwks_url needs mqtt.auth.jwt.audience/;
  await using server = await ConfiguredServer.start();
  expect(await server.apply(file)).toEqual(refused(why));
  server.write(file);
  expect(await server.run('config check')).toEqual(refused(why));
  await expect(server.restart()).rejects.toThrow(why);
  server.write({});
  await server.restart();
  await storeUnchecked(server, file);
  await server.restart();
  expect(await server.readable(['a'])).toEqual(['a']);
  expect(await server.readable(['a'], { password: 'eyJhbGciOiJSUzI1NiJ9.e30.AAAA' })).toEqual([]);
  expect(JSON.stringify(healthProblems(await server.node.health.report()))).toMatch('all tokens are refused');
  expect(await server.run('config check')).toEqual(result(0, why));
});

it('beside access rules, a new queue must name its consumers, and an existing one blocks nothing', async () => {
  const why = /queue fresh must name its consumers/;
  const existing = { 'queues.old.filter': 'old/#', 'mqtt.acl.rules': ['allow all #'] };
  const file = { ...existing, 'queues.fresh.filter': 'fresh/#' };
  await using server = await ConfiguredServer.start({ 'queues.old.filter': 'old/#' });
  server.write(file);
  for (const command of ['reload --yes', 'config check']) expect(await server.run(command)).toEqual(refused(why));
  await expect(server.restart()).rejects.toThrow(why);
  server.write(existing);
  await server.restart();
  for (const command of ['reload', 'config check']) expect(await server.run(command)).toEqual(result(0));
  expect(await server.run('queues add fresh --filter fresh/#')).toEqual(refused(why));
  expect(await server.run('queues add any --filter any/# --consumer *')).toEqual(result(0));
  expect(await server.apply(file)).toEqual(refused(why));
  expect(await server.apply({ ...file, 'queues.fresh.consumers': '*' })).toEqual(result(0));
  for (const name of ['old', 'any', 'fresh'])
    expect(await server.run(`queues show ${name}`)).toEqual(result(0, /any reader/));
});

it('a stored configuration with a new queue opens, and no client can take its jobs', async () => {
  await using server = await ConfiguredServer.start();
  const text = 'queues.q.filter = "jobs/#"\nmqtt.acl.rules = ["allow all #"]';
  await storeUnchecked(server, text);
  await server.restart();
  expect(await server.run('queues show q')).toEqual(result(0, /no MQTT client/));
});

it('a deny rule that an earlier rule defeats is stored and audited, but not reported as a success', async () => {
  await using server = await ConfiguredServer.start({ 'mqtt.acl.rules': [`allow all \${clientid}/#`] });
  const add = (rule: string) => server.run(['acls', 'add', 'offboarded', rule]);
  expect(await add('deny all acme/#')).toEqual(
    refused(/was stored, but .*"allow all \$\{clientid\}\/#" in mqtt.acl.rules.*put the deny rule before/),
  );
  for (const command of ['acls list', 'audit']) expect(await server.run(command)).toEqual(result(0, /deny all acme/));
  expect(await add('deny all #')).toEqual(result(0, /applied on all nodes/));
});

it('only health and metrics need no login, and commands work without the data directory', async () => {
  await using server = await ConfiguredServer.start();
  const http = server.node.addresses.get('http');
  const statuses = { status: 401, clients: 401, brokers: 401, 'health/live': 200, 'health/ready': 200, metrics: 200 };
  for (const [path, status] of Object.entries(statuses))
    expect([path, (await fetch(`http://${http}/${path}`)).status]).toEqual([path, status]);
  await server.open().connect({ clientId: 'press-4' });
  for (const [line, text] of [
    ['status', server.directory],
    ['clients list', 'press-4'],
  ] as const) {
    const { exitCode, lines } = await runCommand([...line.split(' '), '--set', `http.bind=${http}`]);
    expect([exitCode, lines.join('\n')]).toEqual([0, expect.stringContaining(text)]);
  }
});
