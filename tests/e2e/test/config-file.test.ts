// The configuration file: how it is named, how editors check it, and rewriting its entries as tables.

import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterEach, beforeEach, expect, it } from '@jest/globals';
import type { MqttClient } from 'mqtt';
import { cleanUp, cleanups, connect } from '../src/clients.js';
import { itWith } from '../src/it-with.js';
import { blocksIn, pagesIn } from '../src/manual.js';
import { repositoryRoot, runCommand, ServerProcess } from '../src/server-process.js';

let cwd = '';
beforeEach(() => {
  cwd = mkdtempSync(join(tmpdir(), 'robustmq-config-file-'));
});
afterEach(async () => {
  await cleanUp();
  rmSync(cwd, { recursive: true, force: true });
});

const write = (name: string, text: string) => writeFileSync(join(cwd, name), text);

itWith('taplo', 'the JSON Schema')('Taplo accepts the files of the manual, and finds mistakes', () => {
  const schema = pathToFileURL(join(repositoryRoot, 'config/robust-server.schema.json')).href;
  const check = (texts: readonly string[]) => {
    for (const [n, text] of texts.entries()) write(`${n}.toml`, text.replace(/^#:schema.*/, ''));
    const files = texts.map((_, n) => `${n}.toml`);
    const { status, stderr } = spawnSync('taplo', ['check', '--schema', schema, ...files], { cwd, encoding: 'utf8' });
    return { status, stderr };
  };
  const blocks = pagesIn(repositoryRoot).flatMap((page) => blocksIn(repositoryRoot, page));
  const manual = blocks.filter(({ language }) => language === 'toml').map(({ text }) => text);
  const shipped = spawnSync('git', ['ls-files', 'config/*.toml', 'examples/*.toml', 'packaging/*.toml'], {
    cwd: repositoryRoot,
    encoding: 'utf8',
  });
  const files = shipped.stdout
    .trim()
    .split('\n')
    .map((file) => readFileSync(join(repositoryRoot, file), 'utf8'));
  const others = ['mqtt.topics.streams = []', 'queues.a.retry_delay = "off"', 'bridges.a.url = "mqtt://a"'];
  expect(manual.length).toBeGreaterThan(30);
  expect(check([...manual, ...files, ...others])).toEqual({ status: 0, stderr: expect.any(String) });
  // Taplo can exit before it has written all its messages, so only the status is reliable.
  for (const mistake of [
    'journal.retention = 30',
    'journal.retention_ms = 5',
    'streams.a.max_size = "5GB"',
    'queues.a.filtre = "a"',
    'log.level = "loud"',
  ])
    expect([mistake, check([mistake]).status]).toEqual([mistake, 1]);
});

it('a file is loaded only if --config or ROBUSTMQ_CONFIG names it', async () => {
  write('robust-server.toml', 'node_id = 0');
  write('other.toml', '');
  const env = { ROBUSTMQ_CONFIG: 'robust-server.toml' };
  const ignored = {
    code: 0,
    stderr: expect.stringContaining('robust-server.toml in the current directory is ignored'),
  };
  expect(await runCommand(['config', 'check'], { cwd })).toMatchObject(ignored);
  expect(await runCommand(['config', 'check', '--config', 'other.toml'], { cwd, env })).toMatchObject(ignored);
  expect(await runCommand(['config', 'check'], { cwd, env })).toMatchObject({ code: 78 });
  write('robust-server.toml', '');
  expect(await runCommand(['config', 'check'], { cwd, env })).toMatchObject({ code: 0, stderr: '' });
}, 60_000);

async function firstMessage(client: MqttClient, filter: string) {
  const received = new Promise((resolve) =>
    client.once('message', (_, payload, { properties }) => resolve({ text: `${payload}`, ...properties })),
  );
  await client.subscribeAsync(filter, { qos: 1 });
  return await received;
}

it('tables that are edited keep their messages, and only a new queue gets retries', async () => {
  write('robust-server.toml', '');
  write(
    'node.toml',
    'streams.s.filter = "s/#"\nqueues.old = { filter = "jobs/#", max_deliveries = "off", retry_delay = "off" }',
  );
  const options = { cwd, env: { ROBUSTMQ_CONFIG: 'node.toml' }, dataPath: join(cwd, 'data') };
  const server = new ServerProcess(options);
  cleanups.push(() => server.end());
  const { mqtt } = await server.ready();
  await server.waitFor(({ msg }) => msg.startsWith('robust-server.toml in the current directory is ignored'));
  const client = () => connect(`mqtt://${mqtt}`, { protocolVersion: 5 });
  const json = async (...args: string[]) => JSON.parse((await runCommand([...args, '--json'], options)).stdout);
  for (const topic of ['s/1', 'jobs/1']) await (await client()).publishAsync(topic, topic, { qos: 1 });
  const replayed = await firstMessage(await client(), '$replay/earliest/s/#');

  write(
    'node.toml',
    'streams.s = { filter = "s/#", retention = "30d" }\nqueues.old.filter = "jobs/#"\nqueues.new.filter = "mail/#"\njournal.retention = "9d"',
  );
  const { applied, restartRequired } = await json('reload');
  expect(applied).toEqual(expect.arrayContaining(['queues.new.filter', 'journal.retention']));
  expect(restartRequired).toEqual([]);
  const [created, rewritten] = await json('groups', 'list');
  expect(created).toMatchObject({ group: 'new', maxDeliveries: 10, retryDelayMs: 1000 });
  expect([rewritten.group, rewritten.maxDeliveries, rewritten.retryDelayMs]).toEqual(['old', undefined, undefined]);
  expect(await firstMessage(await client(), '$replay/earliest/s/#')).toEqual(replayed);
  expect(await firstMessage(await client(), '$share/old/jobs/#')).toMatchObject({ text: 'jobs/1' });
}, 90_000);
