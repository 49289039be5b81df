// The settings that brokers share: from their own files, from another broker's, and stored in the cluster.

import { once } from 'node:events';
import { readFile, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterEach, expect, it } from '@jest/globals';
import { cleanUp, cleanups, connect, DASHBOARD, resume } from '../src/clients.js';
import { eventually, until } from '../src/eventually.js';
import { runCommand } from '../src/server-process.js';
import { ServingTogether } from '../src/serving-together.js';

afterEach(cleanUp);

const env = { ROBUSTMQ_GRPC__SECRET: 'a-secret-of-this-test-0123456789-abcdefgh' };
const rules = (...teams: string[]) =>
  `mqtt.acl.rules = ${JSON.stringify(teams.map((team) => `allow all ${team}/#`))}\n`;

/** Node 1 founds the cluster with this file. The others are brokers. */
async function found(text: string) {
  const cluster = await ServingTogether.prepare([1, 2, 3]);
  cleanups.push(() => cluster[Symbol.asyncDispose]());
  const write = async (name: string, content: string) => {
    await writeFile(`${cluster.directory}/${name}`, content);
    return `${cluster.directory}/${name}`;
  };
  const launch = (node: number, args: string[] = [], variables = {}) =>
    cluster.launch(
      node,
      { join: cluster.grpcOf(1) },
      {
        peers: 'join',
        args: [...args, ...(node === 1 ? ['--bootstrap'] : ['--roles', 'broker'])],
        env: { ...env, ...variables },
      },
    );
  const runOn = async (node: number, ...args: string[]) => {
    const { code, stdout, stderr } = await runCommand([...args, '--no-json', '--data-path', cluster.pathOf(node)], {
      env,
    });
    return { code, text: stdout + stderr };
  };
  const mayPublish = async (node: number, topic: string) => {
    const client = await connect(cluster.urlOf(node), { protocolVersion: 5, reconnectPeriod: 0 });
    return await client.publishAsync(topic, topic, { qos: 1 }).then(Boolean, () => false);
  };
  const { http } = await launch(1, ['--config', await write('1.toml', text)]).ready();
  return { cluster, http, write, launch, runOn, run: (...args: string[]) => runOn(1, ...args), mayPublish };
}

const result = (code: number, pattern: RegExp) => ({ code, text: expect.stringMatching(pattern) });

it('a broker without a file inherits the retention, and serves only while no file has rules', async () => {
  const { cluster, write, launch, run, runOn, mayPublish } = await found('journal.retention = "30d"\n');
  const added = launch(2);
  const { http } = await added.ready();
  const checkOf = async (address?: string) =>
    ((await (await fetch(`http://${address}/health/ready`)).json()) as { checks: { settings: object } }).checks
      .settings;
  expect(await checkOf(http)).toEqual({ ok: true });
  expect((await run('config', 'history')).text).toMatch(/Node \d+ has another broker's file/);

  await write('1.toml', rules('red'));
  expect(await run('reload', '--all')).toEqual(result(78, /the edit of journal.retention may delete messages/));
  expect(await run('reload', '--yes')).toEqual(
    result(0, /applied: journal.retention, mqtt.acl.rules.*it read .*1.toml/),
  );
  await eventually(async () => expect(await checkOf(http)).toMatchObject({ ok: false }));
  expect(await runOn(2, 'status')).toEqual(result(69, /accepts no clients.*access rules.*config apply FILE/));
  await expect(mayPublish(2, 'blue/a')).rejects.toThrow();

  // Only this field tells the directory from one of 0.7.0.
  await cluster.end(2, 'SIGKILL');
  const identity = `${cluster.pathOf(2)}/identity.json`;
  await writeFile(identity, JSON.stringify({ ...JSON.parse(await readFile(identity, 'utf8')), inherits: undefined }));
  expect(await checkOf((await launch(2).ready()).http)).toMatchObject({
    ok: true,
    degraded: true,
    detail: expect.stringMatching(
      /serves without shared settings.*differs from node 1 in .*mqtt.acl.rules.*journal.retention is held back/,
    ),
  });
});

it('beside a stored configuration, a new broker serves without the plug-ins only on purpose', async () => {
  const { cluster, write, launch, run, mayPublish } = await found('');
  await run('config', 'apply', await write('cluster.toml', rules('red')));
  await cluster.end(1, 'SIGTERM');
  await write('plugin.mjs', 'export default () => {};');
  await launch(1, ['--config', await write('1.toml', 'mqtt.plugins = ["./plugin.mjs"]')]).ready();
  const unrelated = { ROBUSTMQ_MQTT__AUTH__ANONYMOUS: 'everywhere' };
  for (const own of [{}, { ROBUSTMQ_MQTT__AUTH__HTTP__URL: 'http://login.invalid/?token=hunter2' }, unrelated]) {
    await launch(2, [], own).waitFor(({ msg }) => msg.includes('accepts no clients, because it has no plug-ins'));
    await cluster.end(2, 'SIGTERM');
  }
  await launch(2, ['--config', await write('2.toml', 'mqtt.plugins = []')]).ready();
  expect([await mayPublish(2, 'red/a'), await mayPublish(2, 'blue/a')]).toEqual([true, false]);
  await cluster.end(2, 'SIGTERM');
  await launch(2, [], unrelated).ready(); // it has served
});

it('the preview of a reload names a narrowed subscription, and a queue that outlasts its table', async () => {
  const { cluster, write, run } = await found(
    `${rules('red')}queues.mail = { filter = "red/mail/#", consumers = "*" }\n`,
  );
  const consumer = await connect(cluster.urlOf(1), DASHBOARD);
  await consumer.subscribeAsync('red/#', { qos: 1 });
  await write('1.toml', rules('red/mail'));
  expect(await run('reload', '--dry-run')).toEqual(
    result(0, /would receive only part of red\/#.*The queue mail keeps its jobs and takes new ones/s),
  );
});

it('one command changes all brokers, and stores no secret', async () => {
  const requests: string[] = [];
  const webhook = createServer((request, response) => {
    requests.push(`${request.headers.authorization}`);
    request.resume().on('end', () => response.end());
  });
  await once(webhook.listen(0, '127.0.0.1'), 'listening');
  cleanups.push(async () => webhook.close().closeAllConnections());
  const bridge = `[bridges.erp]\nurl = "http://127.0.0.1:${(webhook.address() as AddressInfo).port}/erp"\nout = ["blue/#"]\n`;
  const { cluster, http, write, launch, run, runOn, mayPublish } = await found(rules('red'));
  const added = launch(2, [], { ROBUSTMQ_BRIDGES__ERP__HEADERS__AUTHORIZATION: 'hunter2' });
  await added.waitFor(({ msg }) => msg.includes('accepts no clients'));
  const apply = async (text: string, ...flags: string[]) =>
    runOn(2, 'config', 'apply', await write('cluster.toml', text), ...flags);

  expect(await run('config', 'apply', 'missing.toml')).toEqual(result(78, /path given with `config apply`/));
  expect(await apply('mqtt.acl.rules = ["alow all #"]')).toEqual(
    result(78, /Nothing was changed.\s+Nodes 1 and \d+: .*alow/),
  );
  const first = `# all teams\n${rules('red', 'blue')}${bridge}`;
  expect(await apply(first)).toEqual(
    result(
      0,
      /\+ bridges.erp.*Revision 1 is stored, and 2 of 2 brokers.*Node 1 cannot run the bridge erp: it lacks a secret/s,
    ),
  );
  await added.ready();
  expect(await Promise.all([mayPublish(1, 'blue/1'), mayPublish(2, 'green/1')])).toEqual([true, false]);
  await until(() => requests.length > 0);
  expect(new Set(requests)).toEqual(new Set(['hunter2'])); // a webhook gets a message at least once
  expect(await run('config', 'export')).toEqual({ code: 0, text: first });
  expect((await run('config', 'print')).text).toMatch(/^rules = .*blue.*# revision 1:2$/m);
  expect((await run('status')).text).toMatch(/overrides this node's own mqtt.acl.rules/);
  expect((await run('reload')).text).toMatch(/from revision 1, which overrides its own mqtt.acl.rules/);

  expect((await apply('')).text).toMatch(/without a confirmation.*removes all of mqtt.acl.rules.*the file is empty/s);

  const consumer = await connect(cluster.urlOf(1), DASHBOARD);
  await consumer.subscribeAsync('blue/#', { qos: 1 });
  expect((await apply(rules('red', 'blue/a') + bridge)).text).toMatch(
    /would receive only part of blue\/#.*without a confirmation: clients lose permissions/s,
  );
  await consumer.endAsync();
  await mayPublish(2, 'blue/2');
  const narrower = `${rules('red')}mqtt.auth.client_ids = { pump = "pump-7" }\n${bridge}`;
  expect(await apply(narrower)).toMatchObject({
    text: expect.stringMatching(/would delete .*1 subscription, 1 queued message.*without a confirmation/s),
  });
  expect(await apply(narrower, '--yes')).toEqual(result(0, /Revision 2 /));
  expect(await mayPublish(2, 'blue/3')).toBe(false);
  expect((await run('config', 'rollback')).text).toMatch(/drops a protection in mqtt.auth.client_ids/);
  expect(await run('config', 'rollback', '--yes')).toEqual(result(0, /Revision 3 is stored/));
  expect(await (await resume(cluster.urlOf(2))).until((payloads) => payloads.length > 0)).toEqual(['blue/2']);

  const token = (await run('tokens', 'add', 'ci', '--role', 'admin')).text.match(/\S{30,}/)?.[0] ?? '';
  const remote = (...args: string[]) => runCommand([...args, '--url', `http://${http}`, '--token', token]);
  expect(JSON.parse((await remote('config', 'history', '--json')).stdout)).toMatchObject({
    currentRevision: 3,
    items: [{ rollbackTo: 1 }, { changedSettings: ['mqtt.auth.client_ids', 'mqtt.acl.rules'] }, { revision: 1 }],
    brokers: [
      { revision: 3, restartRequired: [] },
      { revision: 3, withheldBridges: {} },
    ],
  });
  expect((await remote('config', 'rollback')).stderr).toMatch(/token can only read/);
  const posted = await fetch(`http://${http}/api/v2/configs/rollback`, {
    method: 'POST',
    headers: { authorization: `Bearer ${token}` },
  });
  expect(posted.status).toBe(404);

  const snapshot = `${cluster.directory}/snapshot`;
  expect(await run('meta', 'snapshot', '--to', snapshot)).toMatchObject({ code: 0 });
  const metadata = await readFile(snapshot, 'latin1');
  expect([metadata.includes('# all teams'), metadata.includes('hunter2')]).toEqual([true, false]);

  expect(await run('config', 'release', '--dry-run')).toEqual(result(0, /- bridges.erp.*accepts no clients/s));
  await run('config', 'release', '--yes');
  expect(await mayPublish(1, 'blue/4')).toBe(false);
  await eventually(() => expect(mayPublish(2, 'red/1')).rejects.toThrow());
});
