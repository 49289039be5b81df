// Takes on customers as docs/teams.md does, and imports users as docs/emqx.md does.

import { createHash } from 'node:crypto';
import { readFile, writeFile } from 'node:fs/promises';
import { afterAll, afterEach, beforeAll, expect, it } from '@jest/globals';
import { at } from '@robustmq/stdx/at';
import { send } from '../src/api-requests.js';
import { cleanUp, connect } from '../src/clients.js';
import { eventually, until } from '../src/eventually.js';
import { blocksIn, commandsIn } from '../src/manual.js';
import { repositoryRoot, runCommand } from '../src/server-process.js';
import { ServingTogether } from '../src/serving-together.js';

const NODES = [1, 2, 3];
const CUSTOMERS = 100;
const DEVICES = 10;
const RATE = 20;
const SETTINGS = `
mqtt.acl.rules = ["allow all \${claim.tenant}/#"]
quotas.customers = { per = "claim.tenant", messages_per_second = ${RATE} }
`;

let cluster: ServingTogether;
beforeAll(async () => {
  cluster = await ServingTogether.start(NODES);
}, 180_000);
afterEach(cleanUp);
afterAll(() => cluster[Symbol.asyncDispose]());

async function run(args: readonly string[], input = ''): Promise<string> {
  const options = { cwd: cluster.directory, input };
  const { code, stdout, stderr } = await runCommand([...args, '--data-path', cluster.pathOf(1)], options);
  expect({ code, stdout, stderr }).toMatchObject({ code: 0 });
  return stdout;
}

function type(page: string, beginning: string, input?: string): Promise<string> {
  const command = commandsIn(repositoryRoot, page).find((line) => line.startsWith(`robust-server ${beginning}`));
  return run(command?.split(' ').slice(1) ?? [], input);
}

async function apply(settings: string): Promise<void> {
  await writeFile(`${cluster.directory}/cluster.toml`, settings);
  await run(['config', 'apply', 'cluster.toml', '--yes']);
}

/** Each node learns of a new user by itself. */
const logIn = (node: number, login: { username: string; password: string }) =>
  eventually(() => connect(cluster.urlOf(node), { ...login, protocolVersion: 5, reconnectPeriod: 0 }));

it('100 customers with 10 devices each share one rule and one quota, and are kept apart', async () => {
  await apply(SETTINGS);
  const token = (await run(['tokens', 'add', 'platform', '--role', 'admin'])).trim();
  const api = async (node: number, method: string, path: string, body?: object) => {
    const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' };
    const url = `http://${cluster.http.get(node)}/api/v2${path}`;
    const { status, text } = await send(url, { method, headers }, body && JSON.stringify(body));
    expect({ status, text }).toMatchObject({ status: 200 });
    return JSON.parse(text);
  };
  const customers = [];
  for (let index = 0; index < CUSTOMERS; index++) {
    const tenant = `c${index}`;
    const usernames = Array.from({ length: DEVICES }, (_, device) => `${tenant}-${device}`);
    const batch = await api(at(NODES, index % 3), 'POST', '/user-batches', { usernames, claims: { tenant } });
    const logins: { username: string; password: string }[] = batch.credentials;
    const devices = await Promise.all(logins.map((login, device) => logIn(at(NODES, device % 3), login)));
    const topics = devices.map(() => [] as string[]);
    devices.forEach((device, number) => void device.on('message', (topic) => at(topics, number).push(topic)));
    await Promise.all(devices.map((device) => device.subscribeAsync('+/reading', { qos: 1 })));
    customers.push({ tenant, devices, topics });
  }

  const [flooding, neighbor] = [at(customers, 0), at(customers, 1)];
  const intruder = at(neighbor.devices, 0);
  await expect(intruder.subscribeAsync('c0/#')).rejects.toThrow(/Not authorized/);
  await expect(intruder.publishAsync('c0/reading', '', { qos: 1 })).rejects.toThrow(/Not authorized/);

  // At its rate, this flood takes ten minutes, so it lasts while all others publish.
  const flood = { sent: 600 * RATE, acknowledged: 0 };
  for (let i = 0; i < flood.sent; i++)
    at(flooding.devices, 0).publish('c0/flood', '', { qos: 1 }, (error) => error || flood.acknowledged++);
  const others = customers.slice(1);
  await Promise.all(
    others.map(({ tenant, devices }) => at(devices, 0).publishAsync(`${tenant}/reading`, '', { qos: 1 })),
  );
  await until(() => others.every(({ topics }) => topics.every(({ length }) => length > 0)));
  await eventually(async () => {
    const { items } = await api(1, 'GET', '/quotas?limit=1000');
    const slowed = items.filter((one: { limits: { state: string }[] }) => one.limits[0]?.state !== 'ok');
    expect(slowed).toMatchObject([{ account: 'c0', nodeId: 1 }]);
  });
  expect(flood.acknowledged).toBeLessThan(flood.sent);
  for (const { tenant, topics } of customers)
    expect(topics).toEqual(Array(DEVICES).fill(tenant === 'c0' ? [] : [`${tenant}/reading`]));

  await api(1, 'PUT', '/users/c1-2', { claims: { tenant: 'c2' } });
  await until(() => !at(neighbor.devices, 2).connected);
  expect(others.flatMap(({ devices }) => devices.filter(({ connected }) => !connected))).toHaveLength(1);
  at(flooding.devices, 0).end(true);
}, 600_000);

it('the procedure of the manual takes on a customer', async () => {
  const page = 'docs/teams.md';
  await apply(blocksIn(repositoryRoot, page).find(({ text }) => text.includes('per = "claim.tenant"'))?.text ?? '');
  await writeFile(`${cluster.directory}/acme-devices.txt`, 'acme-pump\nacme-valve\n');
  await type(page, 'users provision');
  expect(await type(page, 'users set-claims')).toContain('added without a password');
  expect(await type(page, 'why')).toContain('may publish');
  const [, row = ''] = (await readFile(`${cluster.directory}/acme-credentials.csv`, 'utf8')).split('\n');
  const [username = '', password = ''] = row.split(',');
  const pump = await logIn(2, { username, password });
  await pump.publishAsync('acme/pump/pressure', '1', { qos: 1 });
  await expect(pump.publishAsync('globex/pump/pressure', '1', { qos: 1 })).rejects.toThrow(/Not authorized/);
}, 180_000);

it('the command of the manual imports the users of EMQX', async () => {
  const hash = createHash('sha256').update('secret').update('0a1b').digest('hex');
  const text = `user_id,password_hash,salt,is_superuser\n"pump-7",${hash},0a1b,false\n`;
  await writeFile(`${cluster.directory}/emqx-users.csv`, text);
  expect(await type('docs/emqx.md', 'users provision', 'secret\n')).toContain('1 user added');
  for (const node of NODES)
    expect((await logIn(node, { username: 'pump-7', password: 'secret' })).connected).toBe(true);
}, 180_000);
