// The load under which a backup is made, and the check of a cluster that was restored from it.

import { expect } from '@jest/globals';
import { systemClock } from '@robustmq/stdx/clock';
import { pause } from '@robustmq/stdx/pause';
import type { IClientOptions, MqttClient } from 'mqtt';
import { connect, DASHBOARD, received, resume } from './clients.js';

/** A subscriber whose session expires after a day offline. */
const ARCHIVE: IClientOptions = { ...DASHBOARD, clientId: 'archive' };
const TOPICS = 100;
/** Unacknowledged messages of each publisher. */
const WINDOW = 10;
/** Limits each publisher to 100 messages a second, which leaves CPU time for the backup. */
const PAUSE_MS = 100;
const QUEUED_MIN = 300;

const topicOf = (publisher: number, number: number) => `plant/${publisher}/${number % TOPICS}`;

/** Publishers that change retained topics continuously at QoS 1 and 2, one online subscriber and one offline. */
export class BackupLoad {
  /** Payloads in the form `publisher number`, in the order of their acknowledgement. */
  readonly acknowledged: string[] = [];
  readonly #clients: MqttClient[] = [];
  readonly #loops: Promise<void>[] = [];
  #isStopped = false;
  #onAcknowledged = () => {};

  /** Starts a publisher on each URL, and resolves when a backlog has built up. */
  static async start(urls: readonly string[]): Promise<BackupLoad> {
    const load = new BackupLoad();
    const [archive, dashboard] = [await connect(urls[0] ?? '', ARCHIVE), await connect(urls.at(-1) ?? '', DASHBOARD)];
    for (const client of [archive, dashboard]) await client.subscribeAsync('plant/#', { qos: 2 });
    await archive.endAsync();
    load.#clients.push(dashboard);
    for (const [publisher, url] of urls.entries()) {
      const client = await connect(url, { ...DASHBOARD, clientId: `press ${publisher}` });
      load.#clients.push(client);
      load.#loops.push(load.#publish(client, publisher));
    }
    await load.continues(QUEUED_MIN);
    return load;
  }

  /** Resolves when this many more messages have been acknowledged. */
  async continues(count = WINDOW): Promise<void> {
    const target = this.acknowledged.length + count;
    while (this.acknowledged.length < target)
      await new Promise<void>((resolve) => {
        this.#onAcknowledged = resolve;
      });
  }

  /** Fails if a client was disconnected or a message was rejected. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    expect(this.#clients.filter(({ connected }) => !connected)).toEqual([]);
    await Promise.all(this.#loops);
    await Promise.all(this.#clients.map((client) => client.endAsync(true)));
  }

  async #publish(client: MqttClient, publisher: number): Promise<void> {
    for (let next = 0; !this.#isStopped; next += WINDOW) {
      const numbers = Array.from({ length: WINDOW }, (_, i) => next + i);
      await Promise.all(
        numbers.map(async (number) => {
          const payload = `${publisher} ${number}`;
          await client.publishAsync(topicOf(publisher, number), payload, { qos: number % 2 ? 1 : 2, retain: true });
          this.acknowledged.push(payload);
          this.#onAcknowledged();
        }),
      );
      await pause(systemClock, PAUSE_MS);
    }
  }
}

/**
 * Checks that the offline session receives each acknowledged message exactly once, that every topic has its last
 * retained message or a newer one, and that the other clients can continue. Returns the offline session's messages.
 */
export async function expectRestored(url: string, acknowledged: readonly string[]): Promise<readonly string[]> {
  const [archive, dashboard] = [await resume(url, ARCHIVE), await resume(url, DASHBOARD)];
  const reader = await connect(url, { reconnectPeriod: 0 });
  const retained = received(reader);
  await reader.subscribeAsync('plant/+/+', { qos: 1 });
  const press = await connect(url, { ...DASHBOARD, clientId: 'press 0' });
  await press.publishAsync('plant/end/0', 'end', { qos: 2 });
  for (const { until } of [archive, dashboard]) await until((payloads) => payloads.at(-1) === 'end');

  const unique = new Set(archive.payloads);
  expect(acknowledged.filter((payload) => !unique.has(payload))).toEqual([]);
  expect(archive.payloads).toHaveLength(unique.size);

  const expected = newestByTopic(acknowledged);
  await retained.until((payloads) => {
    const topics = newestByTopic(payloads);
    return [...expected.keys()].every((topic) => topics.has(topic));
  });
  const found = newestByTopic(retained.payloads);
  expect([...expected].filter(([topic, number]) => (found.get(topic) ?? -1) < number)).toEqual([]);
  await Promise.all([archive.client, dashboard.client, reader, press].map((client) => client.endAsync()));
  return archive.payloads;
}

function newestByTopic(payloads: readonly string[]): ReadonlyMap<string, number> {
  const newest = new Map<string, number>();
  for (const [publisher = 0, number = 0] of payloads.map((payload) => payload.split(' ').map(Number)))
    newest.set(topicOf(publisher, number), Math.max(number, newest.get(topicOf(publisher, number)) ?? 0));
  return newest;
}
