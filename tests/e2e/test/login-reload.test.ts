// Changes the logins of a cluster while a fleet is connected.

import { createHmac } from 'node:crypto';
import { readFile, writeFile } from 'node:fs/promises';
import { afterEach, expect, it } from '@jest/globals';
import { at } from '@robustmq/stdx/at';
import { cleanUp, cleanups, connect } from '../src/clients.js';
import { until } from '../src/eventually.js';
import { runCommand } from '../src/server-process.js';
import { ServingTogether } from '../src/serving-together.js';

afterEach(cleanUp);

const DEVICES = 2_000;
const KEY = 'k'.repeat(32);
const NODES = [1, 2, 3];

function tokenOf(sub: string): string {
  const parts = [{ alg: 'HS256' }, { sub, exp: 2 ** 32 }];
  const signed = parts.map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.');
  return `${signed}.${createHmac('sha256', KEY).update(signed).digest('base64url')}`;
}

it('adding token logins disconnects none of 2,000 password devices on three nodes', async () => {
  const cluster = await ServingTogether.start(NODES);
  cleanups.push(() => cluster[Symbol.asyncDispose]());
  const write = async (name: string, text: string) => {
    await writeFile(`${cluster.directory}/${name}`, text);
    return `${cluster.directory}/${name}`;
  };
  const run = async (...args: string[]) => {
    const { code, stdout, stderr } = await runCommand([...args, '--data-path', cluster.pathOf(1)]);
    expect({ code, text: stdout + stderr }).toMatchObject({
      code: 0,
      text: expect.not.stringMatching(/restart node/i),
    });
  };
  const names = Array.from({ length: DEVICES }, (_, index) => `device-${index}`);
  const output = `${cluster.directory}/credentials.csv`;
  await run('users', 'provision', await write('devices.txt', names.join('\n')), '--output', output);
  const rows = (await readFile(output, 'utf8')).trim().split(/\r?\n/).slice(-DEVICES);
  const rules = (...lines: string[]) => `mqtt.acl.rules = ${JSON.stringify(['allow subscribe news', ...lines])}\n`;
  await run('config', 'apply', await write('cluster.toml', rules()), '--yes');

  const seen = { closed: 0, messages: 0 };
  const connectDevice = async (row: string, index: number) => {
    const [username = '', password = ''] = row.split(',');
    const device = await connect(cluster.urlOf(at(NODES, index % 3)), { username, password, reconnectPeriod: 0 });
    device.on('close', () => seen.closed++).on('message', () => seen.messages++);
    await device.subscribeAsync('news', { qos: 1 });
  };
  for (let first = 0; first < DEVICES; first += 100)
    await Promise.all(rows.slice(first, first + 100).map(connectDevice));

  const jwt = `mqtt.auth.jwt = { key_file = "${await write('jwt.key', KEY)}", algorithms = ["HS256"] }\n`;
  await run('config', 'apply', await write('cluster.toml', jwt + rules('allow publish user=backend news')));
  for (const node of NODES) {
    const login = { username: 'backend', password: tokenOf('backend'), reconnectPeriod: 0 };
    await (await connect(cluster.urlOf(node), login)).publishAsync('news', `from ${node}`, { qos: 1 });
  }
  await until(() => seen.closed > 0 || seen.messages === 3 * DEVICES);
  expect(seen).toEqual({ closed: 0, messages: 3 * DEVICES });
}, 180_000);
