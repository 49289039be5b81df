// Tiered storage with the built server and a real object store. Acknowledged messages are read back from the store, and
// store failures are reported.

import { mkdtemp, readdir, rm, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, it } from '@jest/globals';
import { labelledPayload } from '@robustmq/stdx/internal/payloads';
import mqtt, { type IClientOptions, type MqttClient } from 'mqtt';
import { findMinio, MinioServer } from '../../../packages/storage-adapter/test/minio-server.js';
import { until } from '../src/eventually.js';
import { installWith } from '../src/installed-program.js';
import { runCommand, ServerProcess } from '../src/server-process.js';

const MiB = 1024 * 1024;
const PAYLOAD_BYTES = 10_000;
/** The newest segments of a shard, which stay on disk. */
const KEPT_BYTES = 64 * MiB;
const payloadOf = (n: number) => labelledPayload(`${n}`, PAYLOAD_BYTES);

(findMinio('tiering end to end') ? describe : describe.skip)('journal.tier', () => {
  let store: MinioServer;
  let scratch: string;
  let launcher: string;
  const running: ServerProcess[] = [];
  const clients: MqttClient[] = [];

  beforeAll(async () => {
    scratch = await mkdtemp(join(tmpdir(), 'robustmq-tiering-'));
    launcher = await installWith('@aws-sdk/client-s3', scratch);
    store = await MinioServer.start('old-segments');
  }, 300_000);

  afterEach(async () => {
    store.pause('running');
    for (const client of clients.splice(0)) client.end(true);
    await Promise.all(running.splice(0).map((server) => server.end('SIGKILL')));
  });

  afterAll(async () => {
    await store?.stop(); // undefined when it did not start
    await rm(scratch, { recursive: true, force: true });
  });

  function start(name: string, settings: Readonly<Record<string, string>> = {}): ServerProcess {
    const set = {
      'streams.sensors.filter': 'sensors/#',
      'streams.sensors.retention': '30d',
      'journal.segment_size': '1MiB',
      'journal.tail_cache_size': '0B',
      'journal.tier.bucket': 'old-segments',
      'journal.tier.endpoint': store.endpoint,
      'journal.tier.prefix': `${name}/`,
      'journal.tier.access_key_id': store.credentials.accessKeyId,
      'journal.tier.secret_access_key': store.credentials.secretAccessKey,
      'journal.tier.after': '0ms',
      'journal.tier.interval': '500ms',
      'journal.tier.keep_local_size': '0B',
      ...settings,
    };
    const server = new ServerProcess({ launcher, dataPath: join(scratch, name), set });
    running.push(server);
    return server;
  }

  const bytesOnDisk = async (name: string) => {
    const directory = join(scratch, name, 'journal/segments');
    const names = (await readdir(directory)).filter((file) => file.endsWith('.log'));
    // A segment that is removed between the two calls counts as empty.
    const sizes = await Promise.all(
      names.map((file) =>
        stat(join(directory, file)).then(
          ({ size }) => size,
          () => 0,
        ),
      ),
    );
    return sizes.reduce((sum, size) => sum + size, 0);
  };

  it('reads offloaded messages after kill -9, for a persistent session and for a replay', async () => {
    const server = start('moves');
    const { mqtt: address, http } = await server.ready();
    const sensor = await connect(address, durable('reader'));
    await sensor.subscribeAsync('sensors/#', { qos: 1 });
    await sensor.endAsync();
    const writer = await connect(address, { clientId: 'writer' });
    const messages = await publishBeyondKept(writer);
    // Segment files are written after the WAL, so an empty disk does not yet mean that they were offloaded.
    await until(async () => (await counted(http, 'journal_tier_uploaded_bytes_total')) > 2.5 * MiB);
    await until(async () => messages * PAYLOAD_BYTES - (await bytesOnDisk('moves')) > 2.5 * MiB);
    await server.end('SIGKILL');

    const again = await start('moves').ready();
    const expected = payloads({ from: 0, to: messages });
    expect(await received(again.mqtt, durable('reader'), { messages })).toEqual(expected);
    const filter = '$replay/earliest/sensors/#';
    expect(await received(again.mqtt, { clientId: 'replay' }, { messages, filter })).toEqual(expected);
    expect(await counted(again.http, 'journal_tier_fetched_bytes_total')).toBeGreaterThan(2.5 * MiB);
  }, 120_000);

  it('starts after kill -9 while the store hangs, although sessions and a share group wait for offloaded messages', async () => {
    const server = start('starts');
    const { mqtt: address, http } = await server.ready();
    for (const [name, filter] of [
      ['reader', 'sensors/#'],
      ['member', '$share/group/sensors/#'],
    ] as const) {
      const client = await connect(address, durable(name));
      await client.subscribeAsync(filter, { qos: 1 });
      await client.endAsync();
    }
    const stalled = await connect(address, durable('stalled'));
    await stalled.subscribeAsync('sensors/#', { qos: 1 });
    stalled.handleMessage = () => {}; // it acknowledges nothing
    const messages = await publishBeyondKept(await connect(address, { clientId: 'writer' }));
    await until(async () => (await counted(http, 'journal_tier_uploaded_bytes_total')) > 2.5 * MiB);
    await until(async () => messages * PAYLOAD_BYTES - (await bytesOnDisk('starts')) > 2.5 * MiB);
    await server.end('SIGKILL');

    store.pause('paused');
    const again = await start('starts').ready();
    await (await connect(again.mqtt, { clientId: 'writer' })).publishAsync('state', 'on', { qos: 1, retain: true });
    store.pause('running');
    expect(await received(again.mqtt, durable('reader'), { messages })).toEqual(payloads({ from: 0, to: messages }));
  }, 120_000);

  it('includes tiered segments in a backup, which restores without the bucket', async () => {
    const server = start('original');
    const { mqtt: address, http } = await server.ready();
    const sensor = await connect(address, durable('reader'));
    await sensor.subscribeAsync('sensors/#', { qos: 1 });
    await sensor.endAsync();
    const messages = await publishBeyondKept(await connect(address, { clientId: 'writer' }));
    await until(async () => (await counted(http, 'journal_tier_uploaded_bytes_total')) > 1.5 * MiB);
    await until(async () => messages * PAYLOAD_BYTES - (await bytesOnDisk('original')) > 1.5 * MiB);
    const backup = join(scratch, 'backup');
    const create = ['backups', 'add', '--to', backup, '--data-path', join(scratch, 'original')];
    expect(await runCommand(create)).toMatchObject({ code: 0 });
    expect(await counted(http, 'journal_tier_fetched_bytes_total')).toBeGreaterThan(MiB);
    await server.end('SIGKILL');

    const dataPath = join(scratch, 'restored');
    expect(await runCommand(['restore', '--from', backup, '--data-path', dataPath])).toMatchObject({ code: 0 });
    const restored = new ServerProcess({
      dataPath,
      set: { 'streams.sensors.filter': 'sensors/#', 'streams.sensors.retention': '30d' },
    });
    running.push(restored);
    const found = await received((await restored.ready()).mqtt, durable('reader'), { messages });
    expect(found).toEqual(payloads({ from: 0, to: messages }));
  }, 120_000);

  it.each([
    ['a bucket that is not there', { 'journal.tier.bucket': 'no-such-bucket' }, /no-such-bucket\b.*; create it/],
    [
      'a wrong secret',
      { 'journal.tier.secret_access_key': 'wrong' },
      /SignatureDoesNotMatch .*; check the credentials/,
    ],
  ])(
    'fails startup with %s, and explains what to do',
    async (_, wrong, expected) => {
      const server = start('refused', wrong);
      expect(await server.exited).toMatchObject({ code: 78 });
      expect(server.text).toMatch(/robust-server: the journal did not start: journal\.tier: /);
      expect(server.text).toMatch(expected);
    },
    60_000,
  );

  it('continues while the store hangs or rejects requests, at startup and later, and catches up when it recovers', async () => {
    store.pause('paused');
    const server = start('outage');
    const { mqtt: address, http } = await server.ready();
    await server.waitFor(({ msg }) => msg.startsWith('segments stay on this disk until the object store responds'));
    const writer = await connect(address, { clientId: 'writer' });
    const before = await publish(writer, http, { closed: 2 });
    store.pause('running');
    await until(async () => (await counted(http, 'journal_tier_uploaded_bytes_total')) > 1.5 * MiB);

    await store.takeSecret('another');
    const messages = await publish(writer, http, { from: before, closed: 4 });
    await server.waitFor(({ msg }) =>
      /tiering waits: .*SignatureDoesNotMatch \(403\).*check the credentials/.test(msg),
    );
    await store.takeSecret('usual');
    store.pause('paused');
    const replayed = received(address, { clientId: 'replay' }, { messages, filter: '$replay/earliest/sensors/#' });
    await writer.publishAsync('state', 'on', { qos: 1, retain: true }); // only the reader of the store is blocked
    store.pause('running');
    expect(await replayed).toEqual(payloads({ from: 0, to: messages }));

    store.pause('paused');
    await publish(writer, http, { closed: 6 });
    expect(await server.end()).toBe(0); // in order, without waiting for the store
    store.pause('running');
  }, 180_000);

  async function connect(address: string | undefined, options: IClientOptions): Promise<MqttClient> {
    const client = await mqtt.connectAsync(`mqtt://${address}`, { reconnectPeriod: 0, protocolVersion: 5, ...options });
    clients.push(client);
    return client;
  }

  /** Resolves with the payloads in arrival order, once all published messages have arrived. */
  function received(
    address: string | undefined,
    options: IClientOptions,
    { messages, filter }: { readonly messages: number; readonly filter?: string },
  ): Promise<string[]> {
    const client = mqtt.connect(`mqtt://${address}`, { reconnectPeriod: 0, protocolVersion: 5, ...options });
    clients.push(client);
    const came: string[] = [];
    return new Promise((resolve, reject) => {
      client.on('error', reject);
      client.on('close', () => reject(new Error(`the connection ended after ${came.length} of ${messages} messages`)));
      client.on('message', (_topic, payload) => {
        came.push(payload.toString());
        if (came.length === messages) resolve(came);
      });
      if (filter !== undefined) client.on('connect', () => client.subscribeAsync(filter, { qos: 1 }).catch(reject));
    });
  }
});

const durable = (clientId: string): IClientOptions => ({
  clientId,
  clean: false,
  properties: { sessionExpiryInterval: 86_400 },
});

const payloads = ({ from, to }: { readonly from: number; readonly to: number }): string[] =>
  Array.from({ length: to - from }, (_, n) => payloadOf(from + n));

/**
 * Publishes until the server has closed this many segments since startup. Segment sizes depend on metadata latency, so
 * the message count varies. Returns the number of the next message; all earlier ones are acknowledged.
 */
async function publish(
  writer: MqttClient,
  http: string | undefined,
  { from = 0, closed }: { readonly from?: number; readonly closed: number },
): Promise<number> {
  let next = from;
  while ((await counted(http, 'journal_rolls_total')) < closed) {
    const batch = payloads({ from: next, to: next + 10 });
    await Promise.all(batch.map((payload) => writer.publishAsync('sensors/1', payload, { qos: 1 })));
    next += batch.length;
  }
  return next;
}

/** Publishes enough for the oldest segments to leave the disk. Returns the number of messages. */
async function publishBeyondKept(writer: MqttClient): Promise<number> {
  let next = 0;
  for (; next * PAYLOAD_BYTES < KEPT_BYTES + 12 * MiB; next += 100)
    await Promise.all(
      payloads({ from: next, to: next + 100 }).map((one) => writer.publishAsync('sensors/1', one, { qos: 1 })),
    );
  return next;
}

/** Returns the value of a server counter. */
async function counted(http: string | undefined, name: string): Promise<number> {
  const metrics = await (await fetch(`http://${http}/metrics`)).text();
  return Number(new RegExp(`^${name}\\S* (\\d+)$`, 'm').exec(metrics)?.[1]);
}
