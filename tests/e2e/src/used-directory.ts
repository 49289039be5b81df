// Creates a data directory as `kill -9` leaves it, and checks what a server recovers from it.

import { cp, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import mqtt, { type MqttClient } from 'mqtt';
import { connect, DASHBOARD, received } from './clients.js';
import { runCommand, ServerProcess } from './server-process.js';

const TOPICS = 4;
const MESSAGES = 900;
const STATES = 40;
const LARGEST_BYTES = 12_000;
/** The clients have no login, so that they can read the messages even if the user is lost. */
export const ANONYMOUS = { 'mqtt.auth.anonymous': 'loopback' };
/** The minimum segment size, so that several segments are closed. */
const SET = { ...ANONYMOUS, 'journal.segment_size': '1MiB' };
const PASSWORD = 'correct horse';

/** Returns a payload that contains its name, and whose remaining content is derived from it. */
export function payloadOf(name: string): string {
  const length = (Number(name.replace(/\D/g, '')) * 7919) % LARGEST_BYTES;
  return `${name}:`.repeat(Math.ceil(length / (name.length + 1)) + 1);
}

export interface FoundData {
  /** Queued messages that the dashboard did not receive. */
  readonly missing: readonly string[];
  /** Retained messages that are missing or stale. */
  readonly staleStates: readonly string[];
  /** Messages that were never published. Must be empty. */
  readonly wrong: readonly string[];
  readonly hasSession: boolean;
  readonly hasUser: boolean;
}

export class UsedDirectory implements AsyncDisposable {
  readonly #root: string;

  private constructor(root: string) {
    this.#root = root;
  }

  static async make(launcher?: string): Promise<UsedDirectory> {
    const root = await mkdtemp(join(tmpdir(), 'used-'));
    const dataPath = join(root, 'original');
    for (const life of [0, 1, 2]) {
      const server = new ServerProcess({ dataPath, set: SET, ...(launcher === undefined ? {} : { launcher }) });
      const { mqtt: address } = await server.ready();
      const url = `mqtt://${address}`;
      if (life === 0) {
        await runCommand(['users', 'add', 'ann', '--data-path', dataPath], { input: `${PASSWORD}\n` });
        const dashboard = await connect(url, DASHBOARD);
        await dashboard.subscribeAsync('plant/#', { qos: 1 });
        await dashboard.endAsync();
      }
      const client = await connect(url, {});
      const names = Array.from({ length: MESSAGES / 3 }, (_, i) => life * (MESSAGES / 3) + i);
      for (const i of names) await client.publishAsync(`plant/${i % TOPICS}`, payloadOf(`m${i}`), { qos: 1 });
      for (let i = 0; i < STATES; i++)
        await client.publishAsync(`state/${i}`, payloadOf(`s${life * 100 + i}`), { qos: 1, retain: true });
      // Corruption of the last write is indistinguishable from a torn write.
      for (let i = 0; i < 3; i++)
        await client.publishAsync('unread', Buffer.alloc(20_000, 'last'), { qos: 1, retain: true });
      await server.end(life === 2 ? 'SIGKILL' : 'SIGTERM');
      await client.endAsync(true);
    }
    return new UsedDirectory(root);
  }

  pathOf(name: string): string {
    return join(this.#root, name);
  }

  async copy(name: string): Promise<string> {
    const to = this.pathOf(name);
    await cp(join(this.#root, 'original'), to, {
      recursive: true,
      filter: (file) => !/\/(LOCK-.*|ballast)$/.test(file),
    });
    return to;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await rm(this.#root, { recursive: true, force: true });
  }
}

/** Reads all expected data through MQTT clients. */
export async function lookAt(server: ServerProcess): Promise<FoundData> {
  const { mqtt: address } = await server.ready();
  const url = `mqtt://${address}`;
  const publisher = await connect(url, {});
  const hasUser = await connect(url, { username: 'ann', password: PASSWORD, reconnectPeriod: 0 }).then(
    () => true,
    () => false,
  );
  const { messages, hasSession } = await waitingMessages(url, publisher);
  const states = await retainedStates(url, publisher);
  const expected = Array.from({ length: MESSAGES }, (_, i) => payloadOf(`m${i}`));
  const known = new Set(expected);
  const newest = Array.from({ length: STATES }, (_, i) => payloadOf(`s${200 + i}`));
  const older = new Set([0, 1, 2].flatMap((life) => newest.map((_, i) => payloadOf(`s${life * 100 + i}`))));
  const got = new Set(messages);
  return {
    missing: expected.filter((payload) => !got.has(payload)).map(nameOf),
    staleStates: newest.filter((payload) => !states.includes(payload)).map(nameOf),
    wrong: [...messages.filter((one) => !known.has(one)), ...states.filter((one) => !older.has(one))].map(nameOf),
    hasSession,
    hasUser,
  };
}

const nameOf = (payload: string) => payload.slice(0, payload.indexOf(':') + 1 || 40);

async function waitingMessages(url: string, publisher: MqttClient) {
  const client = mqtt.connect(url, DASHBOARD);
  const inbox = received(client);
  const { sessionPresent } = await new Promise<{ sessionPresent: boolean }>((resolve, reject) => {
    client.once('connect', resolve).once('error', reject);
  });
  if (!sessionPresent) await client.subscribeAsync('plant/#', { qos: 1 });
  for (let i = 0; i < TOPICS; i++) await publisher.publishAsync(`plant/${i}`, 'end', { qos: 1 });
  const all = await inbox.until((payloads) => payloads.filter((one) => one === 'end').length >= TOPICS);
  await client.endAsync();
  return { messages: all.filter((one) => one !== 'end'), hasSession: sessionPresent };
}

async function retainedStates(url: string, publisher: MqttClient): Promise<readonly string[]> {
  const client = await connect(url, {});
  const inbox = received(client);
  await publisher.publishAsync('end', 'end', { qos: 1, retain: true });
  await client.subscribeAsync('state/#', { qos: 1 });
  await client.subscribeAsync('end', { qos: 1 }); // it arrives last
  const all = await inbox.until((payloads) => payloads.includes('end'));
  return all.filter((one) => one !== 'end');
}
