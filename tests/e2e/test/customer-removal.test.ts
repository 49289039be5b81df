// Erases a customer's own stream as the manual says, and searches the data directories for its messages. Mostly waits.

import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, expect, it } from '@jest/globals';
import { cleanUp, cleanups, connect } from '../src/clients.js';
import { eventually } from '../src/eventually.js';
import { filesWith } from '../src/files-with.js';
import { blocksIn, commandsIn } from '../src/manual.js';
import { repositoryRoot, runCommand } from '../src/server-process.js';
import { ServingTogether } from '../src/serving-together.js';

afterEach(cleanUp);

const PAGE = 'docs/reference/erasure.md';
const NODES = [1, 2, 3];
const OTHER_STREAM = '[streams.other]\nfilter = "other/#"\n';

it("ten minutes after a customer's removal, no node has a payload of its stream", async () => {
  const cluster = await ServingTogether.start(NODES);
  cleanups.push(() => cluster[Symbol.asyncDispose]());
  const file = join(cluster.directory, 'cluster.toml');
  const run = async (args: string[], input = '') => {
    const { code, stdout, stderr } = await runCommand([...args, '--data-path', cluster.pathOf(1)], { input });
    if (code !== 0) throw new Error(`${args.join(' ')} exited with ${code}: ${stdout}${stderr}`);
    return stdout;
  };
  const typed = (start: string) => {
    const lines = [PAGE, 'docs/teams.md'].flatMap((page) => commandsIn(repositoryRoot, page));
    const line = lines.find((one) => one.startsWith(`robust-server ${start}`)) ?? '';
    return run(line.replaceAll("'", '').split(' ').slice(1));
  };
  const apply = async (streams: string) => {
    await writeFile(file, streams + OTHER_STREAM);
    await run(['config', 'apply', file, '--yes']);
    await eventually(async () => expect(await run(['status', '--no-json'])).not.toMatch(/change is pending/));
  };
  const stream = blocksIn(repositoryRoot, PAGE).find(({ text }) => text.startsWith('[streams.acme]'))?.text ?? '';
  await apply(stream);
  await run(['queues', 'add', 'acme-mail', '--filter', 'acme/mail/#', '--any-consumer', '--max-deliveries', '1']);
  const password = 'the password of the test';
  const login = async (name: string, node: number) => {
    await run(['users', 'add', name, '--yes'], password);
    return await connect(cluster.urlOf(node), {
      clientId: name,
      username: name,
      password,
      clean: false,
      reconnectPeriod: 0,
    });
  };
  const [device, other] = [await login('acme-pump', 2), await login('other-pump', 3)];
  await device.subscribeAsync('acme/#', { qos: 1 });
  await other.subscribeAsync('acme/pump/#', { qos: 2 });
  for (let index = 0; index < 200; index++)
    await device.publishAsync(`acme/pump/${index}`, `PRIVATE-${index}`, { qos: index % 2 ? 1 : 2 });
  const worker = await connect(cluster.urlOf(1), {
    username: 'other-pump',
    password,
    protocolVersion: 5,
    customHandleAcks: (_topic, _payload, _packet, acknowledge) => acknowledge(0x80),
  });
  await worker.subscribeAsync('$share/acme-mail/acme/mail/#', { qos: 1 });
  await device.publishAsync('acme/mail/1', 'a job that fails', { qos: 1 });
  await eventually(async () => expect(await run(['queues', 'dead-letters', 'acme-mail'])).toMatch('acme/mail/1'));
  await worker.endAsync();
  await device.publishAsync('acme/mail/2', 'PRIVATE-job', { qos: 1 });
  await device.publishAsync('acme/state', 'a retained message', { qos: 1, retain: true });
  await other.publishAsync('other/pump', 'KEPT', { qos: 1 });
  for (const node of NODES)
    await eventually(async () => expect(await filesWith('PRIVATE-', cluster.pathOf(node))).not.toEqual([]));

  for (const start of ['users delete', 'clients delete', 'retained delete', 'queues delete', 'queues dismiss'])
    await typed(start);
  await apply(stream.replace('"30d"', '"1s"'));
  await apply('');
  const polling = { intervalMs: 5_000, timeoutMs: 600_000 };
  await eventually(async () => expect(await filesWith('PRIVATE-', cluster.directory)).toEqual([]), polling);
  expect(await run(['streams', 'read', 'other', '--from', 'earliest', '--no-json'])).toMatch(/KEPT/);
}, 780_000);
