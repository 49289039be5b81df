// Signal handling in the built server: SIGHUP reloads the configuration, and SIGUSR1 and SIGUSR2 are ignored.

import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import mqtt, { type MqttClient } from 'mqtt';
import { repositoryRoot, runCommand, ServerProcess } from '../src/server-process.js';

let directory = '';
const running: ServerProcess[] = [];
const clients: MqttClient[] = [];

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'robustmq-signals-'));
});

afterEach(async () => {
  for (const client of clients.splice(0)) client.end(true);
  await Promise.all(running.splice(0).map((server) => server.end('SIGKILL')));
  await rm(directory, { recursive: true, force: true });
});

async function connect(address: string | undefined, clientId = `client-${clients.length}`): Promise<MqttClient> {
  const client = await mqtt.connectAsync(`mqtt://${address}`, { clientId, protocolVersion: 5, reconnectPeriod: 0 });
  clients.push(client);
  return client;
}

/** Resolves with the next log line that has this prefix. */
async function nextSaid(server: ServerProcess, beginning: string): Promise<string> {
  const seen = new Set(server.lines);
  const line = await server.waitFor((candidate) => !seen.has(candidate) && candidate.msg.startsWith(beginning));
  return line.msg;
}

describe('SIGHUP', () => {
  it('applies reloadable settings, names the others, keeps all clients, and rejects an invalid file entirely', async () => {
    const config = join(directory, 'server.toml');
    await writeFile(config, '[mqtt.acl]\ndefault = "allow"\n');
    const server = new ServerProcess({ dataPath: join(directory, 'data'), args: ['--config', config] });
    running.push(server);
    const { mqtt: address } = await server.ready();
    const client = await connect(address);
    let closed = false;
    client.on('close', () => {
      closed = true;
    });
    await client.publishAsync('secret/1', 'x', { qos: 1 });

    const rules = 'rules = ["deny publish secret/#"]';
    await writeFile(
      config,
      `[log]\nlevel = "warn"\n[mqtt.acl]\ndefault = "allow"\n${rules}\n[journal]\nsegment_size = "32MiB"\n`,
    );
    const read = nextSaid(server, 'SIGHUP: ');
    server.signal('SIGHUP');
    expect(await read).toBe(
      `SIGHUP: configuration reloaded; applied: mqtt.acl.rules, log.level; restart required: journal.segment_size; it read ${config}`,
    );
    await expect(client.publishAsync('secret/1', 'x', { qos: 1 })).rejects.toMatchObject({ code: 0x87 });
    await (await connect(address, 'unheard')).endAsync();

    await writeFile(config, '[log]\nlevel = "info"\n[mqtt.limits]\nmax_inflight = "many"\n');
    const refused = nextSaid(server, 'SIGHUP: ');
    server.signal('SIGHUP');
    expect(await refused).toMatch(/^SIGHUP: the configuration was not reloaded: .*mqtt\.limits\.max_inflight/);
    await expect(client.publishAsync('secret/1', 'x', { qos: 1 })).rejects.toMatchObject({ code: 0x87 });
    expect(closed).toBe(false);
    expect(server.transcript()).not.toContain('unheard'); // the level was warn
    expect(await server.end()).toBe(0);
  }, 60_000);
});

describe('SIGUSR1 and SIGUSR2', () => {
  it('neither open a debugger nor stop the server', async () => {
    const server = new ServerProcess({ dataPath: join(directory, 'data') });
    running.push(server);
    const { mqtt: address } = await server.ready();
    for (const signal of ['SIGUSR1', 'SIGUSR2'] as const) {
      const said = nextSaid(server, signal);
      server.signal(signal);
      expect(await said).toContain('is ignored');
    }
    await connect(address);
    expect(await server.end()).toBe(0);
    expect(server.transcript()).not.toContain('Debugger');
  }, 60_000);
});

it.each(['meta-only', 'broker-only'])('a clone has the launcher bin/%s', async (app) => {
  const { stdout } = await runCommand(['version'], { launcher: join(repositoryRoot, 'bin', app) });
  expect(stdout).toMatch(new RegExp(`^${app} \\d`));
});

it('the launcher in a clone replaces itself with the server, so that SIGKILL reaches it', async () => {
  const server = new ServerProcess({ launcher: join(repositoryRoot, 'bin/robust-server'), dataPath: directory });
  running.push(server);
  const client = await connect((await server.ready()).mqtt);
  const closed = new Promise<void>((resolve) => client.on('error', () => {}).once('close', resolve));
  server.signal('SIGKILL');
  await closed;
  expect(client.connected).toBe(false);
}, 60_000);
