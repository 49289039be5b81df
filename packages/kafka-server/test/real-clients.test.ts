// Unmodified Kafka clients against a server in this process, over real sockets.

import { execFile, spawnSync } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { rm, writeFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { dirname } from 'node:path';
import { connect as connectTls } from 'node:tls';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { encodeRequest } from '@robustmq/kafka-wire';
import { Metadata } from '@robustmq/kafka-wire/apis';
import { LeaseRenewer } from '@robustmq/meta-raft/client';
import { createMemoryMeta } from '@robustmq/meta-raft/memory';
import { AccessStore } from '@robustmq/mqtt-broker';
import { DeletionStore, type RunningBroker, startBroker } from '@robustmq/mqtt-broker/internal';
import { systemClock as clock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { nullMetrics } from '@robustmq/stdx/metrics';
import { MemoryShardStorage } from '@robustmq/storage-adapter';
import kafkajs from 'kafkajs';
import { type Authority, newAuthority, toFiles } from '../../mqtt-broker/test/support/test-certificates.js';
import { skipAloud } from '../../storage-adapter/test/servers.js';
import { type KafkaNode, startKafkaNode } from '../src/index.js';
import type { KafkaNodeOptions } from '../src/kafka-node.js';
import { partitionOf } from '../src/topics/topic-directory.js';

/** Debian's Python, which can import Debian's packages. */
const PYTHON = '/usr/bin/python3';
const run = (program: string, args: readonly string[]) => promisify(execFile)(program, args, { timeout: 100_000 });

function describeWith(name: string, [program = '', ...args]: readonly string[], tests: () => void): void {
  const isInstalled = spawnSync(program, args, { stdio: 'ignore' }).status === 0;
  if (!isInstalled) skipAloud(`Kafka consumers with ${name}`, 'it is not installed');
  (isInstalled ? describe : describe.skip)(name, tests);
}

/** Partition 2 stays empty, and nobody may read the last two messages. */
const TOPICS = [...Array.from({ length: 60 }, (_, n) => `parts/${(n % 3) + 1}`), 'parts/denied', 'parts/denied'];
const EXPECTED = [0, 1, 3].flatMap((partition) =>
  TOPICS.slice(0, 60).flatMap((topic, offset) =>
    partitionOf(topic, 4) === partition ? `${partition} ${offset} ${topic} v${offset}` : [],
  ),
);
/** The sort is stable, so it keeps the order within a partition. */
const byPartition = (records: readonly string[]) => records.toSorted((a, b) => Number(a[0]) - Number(b[0]));

let broker: RunningBroker;
let node: KafkaNode;
let authority: Authority;
let files: Record<'ca' | 'cert' | 'key', string>;
let plain: string;
let secure: string;

const meta = createMemoryMeta({ clock });
const startNode = (options: Pick<KafkaNodeOptions, 'listeners' | 'advertise' | 'limits'>) =>
  startKafkaNode(
    { ...options, node: 1, rpc: '', defaultHost: '', partitions: new Map([['parts', 4]]), restoredMs: 0 },
    {
      broker,
      meta,
      deletions: new DeletionStore(meta),
      lease: new LeaseRenewer({ ttlMs: 10_000, renewEveryMs: 3000 }, { meta, clock }),
      forward: () => Promise.reject(new Error('no peers')),
      randomId: randomUUID,
      clock,
      logger: nullLogger,
      metrics: nullMetrics,
    },
  );

beforeAll(async () => {
  authority = await newAuthority('test');
  files = await toFiles({
    ca: authority.cert,
    ...(await authority.issue({ commonName: 'first', hosts: ['localhost'] })),
  });
  await new AccessStore(meta).setUser('alice', 'secret');
  const auth = {
    anonymous: 'loopback' as const,
    acl: { rules: ['deny subscribe parts/denied', 'allow all parts/#', 'allow all user=alice private/#'] },
  };
  const engine = { streams: ['parts parts/#', 'private private/#'] };
  broker = await startBroker({ auth, engine }, { clock, meta, storage: new MemoryShardStorage({ clock }) });
  await Promise.all(TOPICS.map((topicName, n) => broker.publish({ topicName, payload: Buffer.from(`v${n}`), qos: 1 })));
  await broker.publish({
    topicName: 'private/a',
    payload: Buffer.from('v0'),
    qos: 1,
    properties: { contentType: 'text/plain' },
  });
  const tls = { certificates: [{ cert: files.cert, key: files.key }] };
  // The port is known only after the listener has opened.
  const advertised = { host: 'localhost' } as { host: string; port: number };
  const listeners = [
    { kind: 'tcp', port: 0 },
    { kind: 'tls', port: 0, tls },
  ] as const;
  node = await startNode({ listeners, advertise: { tls: advertised } });
  plain = `127.0.0.1:${node.listeners[0]?.port}`;
  secure = `localhost:${node.listeners[1]?.port}`;
});

afterAll(async () => {
  await node[Symbol.asyncDispose]();
  await broker.close();
  await rm(dirname(files.ca), { recursive: true });
});

const kafkaJs = (options: Partial<kafkajs.KafkaConfig> = {}) =>
  new kafkajs.Kafka({ brokers: [plain], logLevel: kafkajs.logLevel.NOTHING, ...options });

async function committed(groupId: string): Promise<number[]> {
  const admin = kafkaJs().admin();
  await admin.connect();
  const [topic] = await admin.fetchOffsets({ groupId, topics: ['parts'] });
  await admin.disconnect();
  return (topic?.partitions ?? []).toSorted((a, b) => a.partition - b.partition).map(({ offset }) => Number(offset));
}

describeWith('kcat', ['kcat', '-V'], () => {
  const kcat = async (settings: readonly string[], ...args: readonly string[]) => {
    const flags = ['check.crcs=true', 'fetch.wait.max.ms=50', `bootstrap.servers=${plain}`, ...settings].flatMap(
      (one) => ['-X', one],
    );
    return (await run('kcat', ['-F', '/dev/null', ...flags, ...args])).stdout.split('\n').filter(Boolean);
  };
  const sasl = (mechanism: string, password: string) => [
    `sasl.mechanism=${mechanism}`,
    'sasl.username=alice',
    `sasl.password=${password}`,
  ];

  it('commits only what it has consumed when it leaves a group early, and then reads the rest to the end', async () => {
    const consume = (...until: readonly string[]) =>
      kcat(['auto.offset.reset=earliest'], '-G', 'kcat', ...until, '-f', '%p %o %k %s\n', 'parts');
    const records = [...(await consume('-c', '5')), ...(await consume('-e'))];
    expect([byPartition(records), await consume('-e')]).toEqual([EXPECTED, []]);
  });

  it('starts at a time', async () => {
    expect(await kcat([], '-C', '-t', 'parts', '-p', '1', '-o', 's@1', '-c', '1', '-f', '%o\n')).toEqual(['0']);
  });

  it.each(['PLAIN', 'SCRAM-SHA-256'])('authenticates with %s over TLS', async (mechanism) => {
    const settings = [
      `bootstrap.servers=${secure}`,
      'security.protocol=SASL_SSL',
      `ssl.ca.location=${files.ca}`,
      ...sasl(mechanism, 'secret'),
    ];
    expect(await kcat(settings, '-C', '-t', 'private', '-e', '-f', '%k %h\n')).toEqual([
      'private/a content-type=text/plain',
    ]);
  });

  it('shows why it is refused', async () => {
    await expect(kcat([], '-C', '-t', 'private', '-e')).rejects.toThrow('Topic authorization failed');
    await expect(
      kcat(['security.protocol=SASL_PLAINTEXT', ...sasl('SCRAM-SHA-256', 'wrong')], '-L', '-m', '2'),
    ).rejects.toThrow('check the user name and password');
    await expect(kcat([], '-P', '-t', 'parts', files.ca)).rejects.toThrow('Policy violation');
  });
});

describeWith('kafka-python', [PYTHON, '-c', 'import kafka'], () => {
  const consume = async (topic: string, count: number, settings: object) => {
    const program = fileURLToPath(new URL('consume.py', import.meta.url));
    const { stdout } = await run(PYTHON, [
      program,
      topic,
      String(count),
      JSON.stringify({ bootstrap_servers: plain, ...settings }),
    ]);
    return stdout.trim().split('\n');
  };

  it('reads all partitions as a group, and leaves no lag', async () => {
    const records = await consume('parts', 60, { group_id: 'python' });
    expect([byPartition(records), await committed('python')]).toEqual([EXPECTED, [62, 62, 62, 62]]);
  });

  it('authenticates with SCRAM-SHA-256', async () => {
    const settings = {
      security_protocol: 'SASL_PLAINTEXT',
      sasl_mechanism: 'SCRAM-SHA-256',
      sasl_plain_username: 'alice',
      sasl_plain_password: 'secret',
    };
    expect(await consume('private', 1, { ...settings, group_id: 'python-scram' })).toEqual(['0 0 private/a v0']);
  });
});

describe('KafkaJS', () => {
  /** Consumes until the group has committed the end of every partition. */
  async function consumeAll(groupId: string): Promise<string[]> {
    const sasl = { mechanism: 'plain', username: 'alice', password: 'secret' } as const;
    const consumer = kafkaJs({ brokers: [secure], ssl: { ca: authority.cert }, sasl }).consumer({
      groupId,
      maxWaitTimeInMs: 50,
    });
    const records: string[] = [];
    const atEnd = new Set<number>();
    const done = new Promise<void>((resolve) =>
      consumer.on(consumer.events.COMMIT_OFFSETS, ({ payload }) => {
        for (const { partition, offset } of payload.topics.flatMap(({ partitions }) => partitions))
          if (offset === '62') atEnd.add(Number(partition));
        if (atEnd.size === 4) resolve();
      }),
    );
    await consumer.subscribe({ topic: 'parts', fromBeginning: true });
    await consumer.run({
      autoCommitThreshold: 1,
      eachMessage: async ({ partition, message: { offset, key, value } }) =>
        void records.push(`${partition} ${offset} ${key} ${value}`),
    });
    await done;
    await consumer.disconnect();
    return byPartition(records);
  }

  it('reads all partitions as a group over TLS, and starts over after an offset that is out of range', async () => {
    const admin = kafkaJs().admin();
    await admin.connect();
    await admin.setOffsets({ groupId: 'js', topic: 'parts', partitions: [{ partition: 0, offset: '1000' }] });
    await admin.disconnect();
    expect(await consumeAll('js')).toEqual(EXPECTED);
  });
});

describe('the listeners', () => {
  it('use a renewed certificate', async () => {
    const renewed = await authority.issue({ commonName: 'second', hosts: ['localhost'] });
    await Promise.all([writeFile(files.cert, renewed.cert), writeFile(files.key, renewed.key)]);
    await node.listeners[1]?.renew?.();
    const socket = connectTls({
      host: '127.0.0.1',
      servername: 'localhost',
      port: node.listeners[1]?.port,
      ca: authority.cert,
    });
    await once(socket, 'secureConnect');
    expect(socket.getPeerCertificate().subject.CN).toBe('second');
    socket.destroy();
  });

  it('take the client address from a PROXY header, and limit the connections', async () => {
    await using server = await startNode({
      listeners: [{ kind: 'tcp', port: 0, proxyProtocol: ['127.0.0.1'] }],
      advertise: {},
      limits: { connectionsMax: 2 },
    });
    const requestFrom = (address: string) =>
      new Promise((resolve) => {
        const socket = connect(server.listeners[0]?.port ?? 0, '127.0.0.1').on('error', () => {});
        socket.on('data', () => resolve('answered')).on('close', () => resolve('closed'));
        socket.write(`PROXY TCP4 ${address} 127.0.0.1 5000 9092\r\n`);
        socket.write(encodeRequest(Metadata, { version: 1, correlationId: 0, clientId: null }, { topics: [] }));
      });
    const outcomes = [];
    for (const address of ['192.0.2.7', '127.0.0.1', '127.0.0.1', '127.0.0.1'])
      outcomes.push(await requestFrom(address));
    expect(outcomes).toEqual(['closed', 'answered', 'answered', 'closed']);
  });
});
