// The bridge targets other than a broker: a PostgreSQL server, and the mock Kafka cluster of librdkafka.

import { cpSync, mkdirSync, symlinkSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { hasKafkaMock, KafkaMock } from '../packages/bridges/test/kafka-mock.js';
import { hasPostgres, PostgresServer } from '../packages/storage-adapter/test/postgres-server.js';

const POLL_INTERVAL_MS = 100;
const KAFKA_SERVERS = [1, 2, 3];

/** A target that is unreachable until `open()` is called. */
export interface Target {
  readonly name: string;
  /** The server settings for a bridge that forwards `b/#` to this target. */
  readonly settings: readonly string[];
  open(): Promise<void>;
  /** Waits for all messages and returns the messages per second. */
  rate(messages: number): Promise<number>;
  stop(): Promise<void>;
}

/** Returns undefined if PostgreSQL is not installed. */
export async function startDatabase(): Promise<Target | undefined> {
  if (!hasPostgres) return undefined;
  const server = await PostgresServer.start();
  await server.ask(`CREATE TABLE readings (time timestamptz NOT NULL, device text, celsius double precision,
    written timestamptz DEFAULT clock_timestamp())`);
  const [version] = await server.ask('SHOW server_version');
  await server.kill('SIGINT');
  return {
    name: `PostgreSQL ${version?.['server_version']?.split(' ')[0]}`,
    settings: [
      'streams.b.filter=b/#',
      `bridges.remote.url=${server.url}`,
      'bridges.remote.out=b/+',
      'bridges.remote.table=readings',
      `bridges.remote.columns.time=\${time}`,
      `bridges.remote.columns.device=\${1}`,
      `bridges.remote.columns.celsius=\${json.celsius}`,
    ],
    open: () => server.run(),
    rate: async (messages) => {
      for (;;) {
        const [found] = await server.ask(
          'SELECT count(*), extract(epoch FROM max(written) - min(written)) AS seconds FROM readings',
        );
        if (Number(found?.['count']) >= messages) return messages / Number(found?.['seconds']);
        await sleep(POLL_INTERVAL_MS);
      }
    },
    stop: () => server.stop(),
  };
}

/** Returns undefined if the Python package confluent_kafka is not installed. */
export async function startKafka(): Promise<Target | undefined> {
  if (!hasKafkaMock) return undefined;
  const mock = new KafkaMock(join(process.cwd(), 'packages/bridges/test/kafka-server.py'));
  const addresses = await mock.addresses();
  await mock.do('create b 8');
  for (const server of KAFKA_SERVERS) await mock.do(`down ${server}`);
  return {
    name: 'the mock Kafka cluster of librdkafka',
    settings: [
      `bridges.remote.url=${addresses.map(({ host, port }) => `kafka://${host}:${port}`).join(',')}`,
      'bridges.remote.out=b/+ -> b',
    ],
    open: async () => {
      for (const server of KAFKA_SERVERS) await mock.do(`up ${server}`);
    },
    rate: async (messages) => {
      let first: { readonly count: number; readonly atMs: number } | undefined;
      for (;;) {
        const count = Number(await mock.do('count b'));
        const atMs = performance.now();
        if (first !== undefined && count >= messages) return ((count - first.count) * 1000) / (atMs - first.atMs);
        if (count > 0) first ??= { count, atMs };
        await sleep(POLL_INTERVAL_MS);
      }
    },
    stop: async () => mock.stop(),
  };
}

/** Copies the server into a directory and adds the PostgreSQL client. Returns the launcher. */
export function installWithPg(launcher: string, directory: string): string {
  cpSync(join(launcher, '../..'), directory, { recursive: true });
  mkdirSync(join(directory, 'node_modules'));
  symlinkSync(resolve('packages/storage-adapter/node_modules/pg'), join(directory, 'node_modules/pg'));
  return join(directory, 'bin/robust-server');
}
