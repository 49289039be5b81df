// The tests that open a data directory or a backup, and expect all its messages. write-past.mjs creates the archives
// in past/.

import { execFile } from 'node:child_process';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { afterAll, expect, it } from '@jest/globals';
import { runCommand } from '@robustmq/e2e/server-process';
import { type ClientProgram, Refused } from '../src/client.js';
import { type Deployment, deploy } from '../src/deployment.js';
import { PacketClient } from '../src/packet-client.js';
import {
  ANN,
  BANNED,
  consumeInGroup,
  EVE,
  IMPORTED,
  JOBS,
  leaveBehind,
  PAST_SETTINGS,
  sessionOf,
  TOKEN_FILE,
  UNRELEASED,
  WAITING,
  WORKER,
} from '../src/past.js';
import { BACKEND, DEVICES, FLEET_SETTINGS } from '../src/past-fleet.js';
import { IN_FLIGHT } from '../src/past-in-flight.js';
import { JOBS_SETTINGS, leaveJobs, VALVE } from '../src/past-jobs.js';
import { GENERATED } from '../src/past-queues.js';
import { leaveSettings, REVISIONS } from '../src/past-settings.js';
import { clientPrograms } from '../src/programs.js';

const archives = fileURLToPath(new URL('../past', import.meta.url));
export const ARCHIVES = readdirSync(archives);
export const LAST_RELEASE = readFileSync(new URL('../../e2e/last-release.txt', import.meta.url), 'utf8').trim();
const FIRST_OF_EACH_KIND = [
  '5789f08-stopped',
  'fbbe0072-backup',
  'fbbe0072-imported',
  '74428b15-fleet',
  'fd261c07-queues',
  '38cb1336-jobs',
  'e35994a0-joined',
  'b312c225-settings',
  '720050d1-in-flight',
];
/** A directory of every release, and the first and the last archive of each kind. */
export const SAMPLE = ARCHIVES.filter((name) =>
  ['killed', LAST_RELEASE, ...FIRST_OF_EACH_KIND].some((part) => name.includes(part)),
);
const clients = clientPrograms();

const COMMON = { suffix: 'sessions', settings: PAST_SETTINGS, leave: leaveBehind, find: findAgain };
const JOB_STATE = { suffix: 'jobs', settings: JOBS_SETTINGS, leave: leaveJobs, find: findJobs };
const STORED = { suffix: 'settings', settings: PAST_SETTINGS, leave: leaveSettings, find: findSettings };
const VARIANTS = [
  { suffix: 'fleet', settings: FLEET_SETTINGS, find: findFleet },
  { suffix: 'queues', settings: PAST_SETTINGS, find: findQueues },
  { suffix: 'in-flight', settings: PAST_SETTINGS, find: findInFlight },
  JOB_STATE,
  STORED,
];

afterAll(() => Promise.all(clients.map((client) => client.close())));

export function testArchives(names: readonly string[]): void {
  it.each(names)('opens %s', async (name) => {
    const prepare = async (root: string) => {
      await promisify(execFile)('tar', ['-xzf', join(archives, name), '-C', root]);
      if (name.includes('backup')) await restore(root);
    };
    const { settings, find } = VARIANTS.find(({ suffix }) => name.includes(suffix)) ?? COMMON;
    const deployment = await deploy(name.includes('joined') ? 'one joined node' : 'one node', { settings, prepare });
    try {
      await find(deployment, clients);
      if (name.includes('imported')) await findImported(deployment);
    } finally {
      await deployment.stop();
    }
  });
}

export function testDamagedArchives(names: readonly string[]): void {
  it.each(names)('opens %s with damaged files whose content is stored elsewhere too', async (name) => {
    const prepare = async (root: string) => {
      await promisify(execFile)('tar', ['-xzf', join(archives, name), '-C', root]);
      for (const file of ['identity.json', 'journal/journal.json', 'meta/state/CURRENT'])
        await writeFile(join(root, '1', file), 'damaged');
    };
    const deployment = await deploy('one node', { settings: PAST_SETTINGS, prepare });
    try {
      await findAgain(deployment, clients);
    } finally {
      await deployment.stop();
    }
  });
}

export function testThisVersion(): void {
  it.each([COMMON, JOB_STATE, STORED])(
    'opens a directory with $suffix written by this version',
    async ({ settings, leave, find }) => {
      const deployment = await deploy('one node', { settings: PAST_SETTINGS });
      try {
        await leave(deployment, clients);
        await deployment.restart('SIGKILL', { settings });
        await find(deployment, clients);
      } finally {
        await deployment.stop();
      }
    },
  );
}

async function restore(root: string): Promise<void> {
  const settings = Object.entries(PAST_SETTINGS).flatMap(([key, value]) => ['--set', `${key}=${value}`]);
  const paths = ['--from', join(root, 'backup'), '--data-path', join(root, '1')];
  expect(await runCommand(['restore', ...paths, ...settings])).toMatchObject({ code: 0 });
}

async function findImported({ broker }: Deployment): Promise<void> {
  for (const client of clients.slice(0, 1))
    for (const { session, queued } of IMPORTED) {
      const { inbox, leave } = await client.listen(broker, { ...session, login: ANN });
      await client.publish(broker, { topic: `commands/${session.clientId}`, payloads: ['the end'], login: ANN });
      expect(await inbox.before('the end')).toEqual(queued);
      await leave();
    }
}

async function findQueues(deployment: Deployment, clients: readonly ClientProgram[]): Promise<void> {
  const password = await readFile(join(deployment.root, GENERATED.file), 'utf8');
  const login = { username: GENERATED.username, password };
  for (const client of clients.slice(0, 1)) {
    const worker = await client.listen(deployment.broker, { filters: ['$share/kept/jobs/#'], login });
    expect((await worker.inbox.count(JOBS.length)).map(({ payload }) => payload)).toEqual(JOBS);
    await worker.leave();
  }
  expect(await deployment.command(['losses', 'list'])).toContain('10 messages of "$share/deleted/jobs/#"');
}

async function findInFlight({ root, broker }: Deployment): Promise<void> {
  const packetIds = JSON.parse(await readFile(join(root, IN_FLIGHT.file), 'utf8'));
  const slow = await PacketClient.connect(broker, { clientId: IN_FLIGHT.clientId, ...ANN });
  for (const name of ['first', 'third']) {
    const { payload, messageId, dup } = await slow.next('publish');
    expect([String(payload), messageId, dup]).toEqual([name, packetIds[name], true]);
  }
}

async function findJobs(deployment: Deployment, clients: readonly ClientProgram[]): Promise<void> {
  const { broker } = deployment;
  for (const client of clients.slice(0, 1)) {
    const valve = await client.listen(broker, VALVE);
    expect((await valve.inbox.count(WAITING.length)).map(({ payload }) => payload)).toEqual(WAITING);
    const eve = await client.listen(broker, { filters: ['$share/mail/mail/#'], login: EVE });
    expect(eve.granted[0]).toBeGreaterThanOrEqual(0x80);
    for (const { leave } of [valve, eve]) await leave();
  }
  const nextJob = async (queue: string) =>
    (await PacketClient.connect(broker, { clientId: queue, ...ANN })).next('publish');
  await deployment.command(['queues', 'add', 'mail', '--retry-delay', '1s']); // makes the retry due
  expect(await nextJob('mail')).toMatchObject({
    topic: 'mail/retried',
    properties: { userProperties: { attempt: '2' } },
  });
  expect((await deployment.command(['queues', 'dead-letters', 'bills'])).match(/bills\/\w+/g)).toEqual(['bills/dead']);
  await deployment.command(['queues', 'retry', 'bills', '--all']);
  expect(await nextJob('bills')).toMatchObject({ topic: 'bills/dead' });
}

async function findSettings(deployment: Deployment, clients: readonly ClientProgram[]): Promise<void> {
  const { broker } = deployment;
  expect(await deployment.command(['config', 'export'])).toBe(REVISIONS[1]);
  for (const client of clients.slice(0, 1)) {
    const worker = await client.listen(broker, { filters: ['$share/mail/mail/#', 'plant/#'], login: ANN });
    expect(worker.granted.map((code) => code < 0x80)).toEqual([true, false]);
    expect(await worker.inbox.count(1)).toMatchObject([{ payload: 'kept' }]);
    expect(await deployment.command(['quotas', 'list'])).toMatch(/devices.*ann/);
    const empty = join(deployment.root, 'empty.toml');
    await writeFile(empty, '');
    expect(await deployment.command(['config', 'apply', empty, '--dry-run'])).toContain(
      'The queue mail keeps its jobs',
    );
    await deployment.command(['config', 'rollback']);
    const reader = await client.listen(broker, { filters: ['plant/#'], login: ANN });
    expect(reader.granted[0]).toBeLessThan(0x80);
    for (const { leave } of [worker, reader]) await leave();
  }
}

async function findFleet(deployment: Deployment, clients: readonly ClientProgram[]): Promise<void> {
  const { broker } = deployment;
  for (const client of clients.slice(0, 1)) {
    const backend = await client.listen(broker, BACKEND);
    const messages = await backend.inbox.count(DEVICES.length * WAITING.length + 1);
    const payloadsOf = (id: string) => messages.filter((one) => one.topic === `plant/${id}`).map((one) => one.payload);
    for (const id of DEVICES) expect(payloadsOf(id)).toEqual(WAITING);
    expect(payloadsOf('pump')).toEqual(['lost']);

    const deadLetters = await client.listen(broker, { filters: ['$replay/earliest/$refused/#'], login: ANN });
    const [deadLetter] = await deadLetters.inbox.count(1);
    expect(deadLetter).toMatchObject({ topic: '$refused/$share/workers/jobs/1', payload: 'rejected' });
    await deployment.command(['queues', 'add', 'workers', '--filter', 'jobs/#', '--any-consumer']);
    expect(await deployment.command(['queues', 'dead-letters', 'workers'])).toMatch(/jobs\/1 +1 .*0x80/);
    // The server was killed, so the job may also still be queued.
    const worker = await client.listen(broker, { ...WORKER, login: ANN });
    await client.publish(broker, { topic: 'jobs/1', payloads: ['the end'], login: ANN });
    const queued = (await worker.inbox.before('the end')).length + 1;
    await deployment.command(['queues', 'retry', 'workers', '--all']);
    expect((await worker.inbox.count(queued + 1))[queued]).toMatchObject({ topic: 'jobs/1', payload: 'rejected' });

    const presence = await client.listen(broker, { filters: ['$presence/pump'], login: ANN });
    const events = await presence.inbox.until((all) => all.some(({ payload }) => payload.includes('offline')));
    expect(JSON.parse(events.at(-1)?.payload ?? '')).toMatchObject({ state: 'offline', reason: 'node_failure' });
    for (const { leave } of [backend, deadLetters, worker, presence]) await leave();
  }
}

/** Checks all state that {@link leaveBehind} created. */
async function findAgain(deployment: Deployment, clients: readonly ClientProgram[]): Promise<void> {
  const { broker } = deployment;
  for (const client of clients) {
    const { inbox, leave } = await client.listen(broker, sessionOf(client));
    const messages = await inbox.count(WAITING.length + 3);
    const payloadsOf = (topic: string) => messages.filter((one) => one.topic === topic).map(({ payload }) => payload);
    expect(payloadsOf('plant/1')).toEqual(WAITING);
    expect(['plant/2', 'plant/3', 'plant/4'].flatMap(payloadsOf)).toEqual(['delayed', 'lost', 'connected']);
    await leave();

    const late = await client.listen(broker, { filters: ['state/#', '$replay/earliest/readings/#'], login: ANN });
    expect((await late.inbox.count(4)).map(({ payload }) => payload).sort()).toEqual(['20', '21', '22', 'on']);
    await late.leave();

    const eve = await client.listen(broker, { filters: ['plant/#', 'state/#'], login: EVE });
    expect(eve.granted[0]).toBeGreaterThanOrEqual(0x80);
    await eve.leave();
  }
  expect(await deployment.command(['users', 'list'])).toMatch(/ann[\s\S]*eve[\s\S]*mallory/);
  for (const client of clients.slice(0, 1)) {
    // One client program is enough, and each refusal costs a password hash.
    for (const login of [BANNED, { ...ANN, password: EVE.password }])
      await expect(client.listen(broker, { filters: ['none'], login })).rejects.toBeInstanceOf(Refused);
    const worker = await client.listen(broker, WORKER);
    await client.publish(broker, { topic: 'jobs/1', payloads: ['the end'], login: ANN });
    expect(await worker.inbox.before('the end')).toEqual(JOBS.slice(5));
    await worker.leave();
  }
  await finishHandshakes(deployment);
  if (existsSync(join(deployment.root, TOKEN_FILE))) await findGroupAndToken(deployment);
}

async function findGroupAndToken(deployment: Deployment): Promise<void> {
  expect(await consumeInGroup(deployment, '22')).toEqual(['22']);
  const { http } = await deployment.process.ready();
  const authorization = `Bearer ${await readFile(join(deployment.root, TOKEN_FILE), 'utf8')}`;
  const response = await fetch(`http://${http}/api/v2/whoami`, { headers: { authorization } });
  expect(await response.json()).toMatchObject({ role: 'operate' });
}

async function finishHandshakes({ broker }: Deployment): Promise<void> {
  const sender = await PacketClient.connect(broker, { clientId: 'sender', ...ANN });
  sender.send({ ...UNRELEASED, dup: true }); // as if PUBREC had been lost: it must not be published again
  expect(await sender.next('pubrec')).toMatchObject({ messageId: UNRELEASED.messageId, reasonCode: 0 });
  sender.send({ cmd: 'pubrel', messageId: UNRELEASED.messageId });
  expect(await sender.next('pubcomp')).toMatchObject({ reasonCode: 0 });
  sender.send({ ...UNRELEASED, payload: 'the end', dup: false });

  const receiver = await PacketClient.connect(broker, { clientId: 'receiver', ...ANN });
  expect(await receiver.next('pubrel')).toMatchObject({ messageId: 1 });
  const again = await receiver.next('publish');
  expect({ ...again, payload: String(again.payload) }).toMatchObject({
    messageId: 2,
    dup: true,
    payload: 'unreleased',
  });
  expect(String((await receiver.next('publish')).payload)).toBe('the end');
}
