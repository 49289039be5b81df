// A backup that is made as from cron: with the data directory, but without the server's file and flags.

import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, jest } from '@jest/globals';
import { printBrokerSettings } from '../src/operations/backup-settings.js';
import { runCommand } from './command-runner.js';
import { ConfiguredServer } from './configured-server.js';

const PASSWORD = 'the-password-of-the-bridge';
const FILE = {
  'mqtt.acl.rules': ['deny subscribe plant/secret/#', 'allow all #'],
  'bridges.cloud.url': 'mqtt://127.0.0.1:1',
  'bridges.cloud.out': ['plant/#'],
  'bridges.cloud.username': 'site',
  'bridges.cloud.password': PASSWORD,
};
const MARK = 'the settings in this backup are those of the command';

async function storedSettings({ directory }: { directory: string }): Promise<string> {
  const files = join(directory, 'backup/files');
  const name = (await readdir(files)).find((file) => file.endsWith('settings.toml'));
  return await readFile(join(files, `${name}`), 'utf8');
}

async function backUpAndRestore({ directory }: ConfiguredServer) {
  const at = (name: string) => join(directory, name);
  const run = async (...words: string[]) => (await runCommand(words)).lines.join('\n');
  const backup = await run('backups', 'add', '--to', at('backup'), '--data-path', at('data'));
  const restore = await run('restore', '--from', at('backup'), '--data-path', at('restored'));
  return { backup, restore, stored: await storedSettings({ directory }) };
}

it('a backup stores the settings of the server, with its flags and without its secrets', async () => {
  await using server = await ConfiguredServer.start(FILE);
  const { backup, restore, stored } = await backUpAndRestore(server);
  expect(restore).toContain('mqtt.acl.rules: ["deny subscribe plant/secret/#", "allow all #"] in the backup, [] here');
  expect(restore).toContain('mqtt.listeners.ws.bind: "off" in the backup');
  expect(stored).toContain('# password = "********"');
  expect(stored).not.toContain(PASSWORD);
  expect(backup + restore).not.toContain(MARK);
});

it('a backup stores the reloaded settings that wait for a restart', async () => {
  await using server = await ConfiguredServer.start(FILE);
  server.write({ ...FILE, 'mqtt.acl.rules': ['deny subscribe recipes/#', 'allow all #'], 'mqtt.processes': 2 });
  await server.run('reload');
  const { stored } = await backUpAndRestore(server);
  expect(stored).toContain('deny subscribe recipes/#');
  expect(stored).toContain('processes = 2');
});

it('a backup that the node creates stores the settings in effect, although a restart will change them', async () => {
  await using server = await ConfiguredServer.start();
  const location = { 'backup.location': join(server.directory, 'backup') };
  server.write({ ...location, 'mqtt.topics.auto_subscribe': ['news'] });
  await server.restart();
  const token = /rmq_\S+/.exec((await server.run('tokens add cron --role admin')).text)?.[0] ?? '';
  server.write(location);
  await server.run('reload');
  const url = `http://${server.node.addresses.get('http')}`;
  await runCommand(['backups', 'add', '--url', url], { variables: { ROBUSTMQ_TOKEN: token } });
  expect(await storedSettings(server)).toContain('auto_subscribe = ["news"]');
});

type Run = typeof printBrokerSettings.run;
const { run } = printBrokerSettings;

it.each<[string, Run]>([
  ['does not respond', () => new Promise(() => {})],
  ['fails', () => Promise.reject(new Error('a failure'))],
  ['belongs to another cluster', (_, context) => run({ clusterId: 'another' }, context)],
  [
    'runs no broker',
    (input, context) => {
      const config = { ...context.node.config, roles: ['meta', 'journal'] as const };
      return run(input, { ...context, node: { ...context.node, config } });
    },
  ],
])('if the node %s, the backup and its restore say that the settings are those of the command', async (_, respond) => {
  await using server = await ConfiguredServer.start(FILE);
  jest.spyOn(printBrokerSettings, 'run').mockImplementation(respond);
  const { backup, restore, stored } = await backUpAndRestore(server);
  expect(backup).toContain(MARK);
  expect(restore).toContain(MARK);
  expect(stored).not.toContain('plant/secret');
});
