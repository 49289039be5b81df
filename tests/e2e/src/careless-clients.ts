// Clients that follow the protocol, but would fill a server's memory if nothing stopped them. Each one connects first,
// while the server still accepts sessions, and then returns its load. A load ends by itself, and ignores refusals.

import { credentials, Metadata } from '@grpc/grpc-js';
import type { IClientOptions, MqttClient } from 'mqtt';
import { KVClient } from '../../../packages/meta-raft/src/gen/etcdserverpb/rpc.js';
import { encodePublish } from '../../../packages/mqtt-broker/src/protocol/publish-frame.js';
import { cleanups, connect } from './clients.js';

export interface Target {
  readonly url: string;
  readonly grpc: string;
  readonly secret: string;
}

type Load = () => Promise<unknown>;

/** The prefix of their client ids, retained topics and etcd keys. */
export const CARELESS = 'careless';

const numbered = <T>(count: number, make: (i: number) => T): T[] => Array.from({ length: count }, (_, i) => make(i));
const ignore = (): undefined => undefined;

/** Runs `step` for each number below `count`, `width` at a time. */
async function repeat(count: number, width: number, step: (i: number) => Promise<unknown>): Promise<void> {
  let next = 0;
  const worker = async (): Promise<void> => {
    while (next < count) await step(next++);
  };
  await Promise.all(numbered(width, worker));
}

async function open({ url }: Target, name: string, options: IClientOptions = {}): Promise<MqttClient> {
  const client = await connect(url, { clientId: `${CARELESS}-${name}`, keepalive: 0, reconnectPeriod: 0, ...options });
  return client.on('error', ignore);
}

/** The client stays connected, but acknowledges nothing more. */
function stopAnswering({ stream }: MqttClient): void {
  stream.unpipe().resume();
}

const closed = (client: MqttClient): Promise<void> => new Promise((resolve) => client.once('close', resolve));

async function silentFleet(target: Target): Promise<Load> {
  await repeat(2000, 100, async (i) => {
    const device = await open(target, `device-${i}`, { clean: false });
    await device.subscribeAsync('fleet/price', { qos: 1 });
    stopAnswering(device);
  });
  const backend = await open(target, 'backend');
  return () => repeat(1000, 10, (i) => backend.publishAsync('fleet/price', `{"price":${i}}`, { qos: 1 }));
}

/** Their messages are small, have many properties, and arrive between larger ones. */
async function stalledConsumers(target: Target): Promise<Load> {
  await repeat(8, 8, async (i) => {
    const consumer = await open(target, `consumer-${i}`, { protocolVersion: 5 });
    await consumer.subscribeAsync(i % 2 === 0 ? `alarms/${i}` : `$share/group-${i}/alarms/${i}`, { qos: 1 });
    stopAnswering(consumer);
  });
  const gateway = await open(target, 'alarms', { protocolVersion: 5 });
  const properties = { userProperties: Object.fromEntries(numbered(10, (i) => [`name${i}`, `value${i}`])) };
  return () =>
    repeat(120_000, 200, (i) => {
      if (i % 4 === 0) gateway.publish('telemetry', Buffer.alloc(8000, i));
      return gateway.publishAsync(`alarms/${i % 8}`, `${i}`, { qos: 1, properties }).catch(ignore);
    });
}

async function reconnectingGateway(target: Target): Promise<Load> {
  const filters = numbered(500, (i) => `plant/${'x'.repeat(1000)}/${i}`);
  const options = { protocolVersion: 5, clean: true, properties: { sessionExpiryInterval: 3600 } } as const;
  const reconnect = async (): Promise<void> => {
    const gateway = await open(target, 'gateway', options);
    await gateway.subscribeAsync(filters, { qos: 1 }).catch(ignore);
    await gateway.endAsync();
  };
  await reconnect();
  return () => repeat(100, 1, () => reconnect().catch(ignore));
}

async function metersWithoutPubrel(target: Target): Promise<Load> {
  const packets = 65_000;
  await (await open(target, 'archive', { clean: false })).subscribeAsync('meters/#', { qos: 1 });
  const meters = await Promise.all(numbered(20, (i) => open(target, `meter-${i}`, { clean: false })));
  const publish = (meter: MqttClient, number: number): Promise<void> => {
    stopAnswering(meter);
    const fields = { topicName: `meters/${number}`, qos: 2, retain: false, dup: false, properties: undefined } as const;
    const frames = numbered(packets, (i) =>
      encodePublish({ ...fields, packetId: i + 1, payload: Buffer.from(`${i}`) }, 4),
    );
    meter.stream.write(Buffer.concat(frames));
    let pubrecBytes = 0;
    meter.stream.on('data', (chunk: Buffer) => {
      pubrecBytes += chunk.length;
      if (pubrecBytes === 4 * packets) meter.stream.destroy();
    });
    return closed(meter);
  };
  return () => Promise.all(meters.map(publish));
}

/** It makes plain gRPC calls, because the limit for etcd clients exempts connectEtcd(). */
async function etcdWriter({ grpc, secret }: Target): Promise<Load> {
  const kv = new KVClient(grpc, credentials.createInsecure());
  cleanups.push(async () => kv.close());
  const login = new Metadata();
  login.set('token', secret);
  const put = (key: string, value: Buffer): Promise<void> =>
    new Promise((resolve, reject) => {
      const request = {
        key: Buffer.from(key),
        value,
        lease: '0',
        prevKv: false,
        ignoreValue: false,
        ignoreLease: false,
      };
      kv.put(request, login, (error) => (error ? reject(error) : resolve()));
    });
  await put(`${CARELESS}/first`, Buffer.from('value'));
  let isRefused = false;
  const write = async (i: number): Promise<void> => {
    if (isRefused) return;
    await put(`${CARELESS}/${i}`, Buffer.alloc(10_000, i)).catch(() => {
      isRefused = true;
    });
  };
  return () => repeat(40_000, 16, write);
}

async function randomIdsWithWills(target: Target): Promise<Load> {
  const visit = async (i: number): Promise<void> => {
    const will = { topic: `${CARELESS}/${i}/status`, payload: Buffer.alloc(40_000, i), qos: 1, retain: true } as const;
    (await open(target, `app-${i}`, { will })).stream.destroy();
  };
  return () => repeat(8000, 20, (i) => visit(i).catch(ignore));
}

async function deepFilters(target: Target): Promise<Load> {
  const client = await open(target, 'deep');
  const filtersOf = (part: number): string[] => numbered(7000, (i) => `${part}-${i}${'/a'.repeat(248)}/#`);
  const subscribe = (part: number): Promise<unknown> => client.subscribeAsync(filtersOf(part)).catch(ignore);
  // This reaches the limit on subscriptions. During the load, the memory alarm could refuse the filters first.
  await subscribe(0);
  return () => repeat(2, 1, (part) => subscribe(part + 1));
}

export const CARELESS_CLIENTS: readonly ((target: Target) => Promise<Load>)[] = [
  silentFleet,
  stalledConsumers,
  reconnectingGateway,
  metersWithoutPubrel,
  etcdWriter,
  randomIdsWithWills,
  deepFilters,
];
