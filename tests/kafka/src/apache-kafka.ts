// Starts Apache Kafka in KRaft mode on loopback. Every node is a broker and a controller.

import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { freePort } from '@robustmq/e2e/server-process';
import { java } from './program.js';
import { eventually, temporaryDirectory } from './robustmq.js';

export interface StoredRecord {
  readonly partition: number;
  readonly key: string;
  readonly value: string;
  readonly headers: Readonly<Record<string, string>>;
}

/** The password of the users plain, scram256 and scram512, each of which has only that SASL mechanism. */
export const PASSWORD = 'correct-horse';

const newAddress = async (): Promise<string> => `127.0.0.1:${await freePort()}`;

/** `sasl` uses TLS too, and `ssl` requires a client certificate. */
const newNode = async (id: number) => ({
  id,
  plaintext: await newAddress(),
  sasl: await newAddress(),
  ssl: await newAddress(),
  controller: await newAddress(),
});

type Node = Awaited<ReturnType<typeof newNode>>;

const propertiesOf = (node: Node, nodes: readonly Node[], directory: string): string => `
process.roles=broker,controller
node.id=${node.id}
log.dirs=${directory}/${node.id}
controller.quorum.voters=${nodes.map(({ id, controller }) => `${id}@${controller}`)}
controller.listener.names=CONTROLLER
listeners=PLAINTEXT://${node.plaintext},SASL_SSL://${node.sasl},SSL://${node.ssl},CONTROLLER://${node.controller}
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SASL_SSL:SASL_SSL,SSL:SSL,CONTROLLER:PLAINTEXT
ssl.keystore.type=PEM
ssl.keystore.location=${directory}/keystore.pem
ssl.truststore.type=PEM
ssl.truststore.location=${directory}/cert.pem
listener.name.ssl.ssl.client.auth=required
sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512
listener.name.sasl_ssl.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_plain="${PASSWORD}";
listener.name.sasl_ssl.scram-sha-256.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
allow.everyone.if.no.acl.found=true
auto.create.topics.enable=false
default.replication.factor=${nodes.length}
min.insync.replicas=${Math.min(2, nodes.length)}
offsets.topic.replication.factor=${nodes.length}
offsets.topic.num.partitions=1
group.initial.rebalance.delay.ms=0
initial.broker.registration.timeout.ms=240000
log.cleaner.dedupe.buffer.size=2097152
num.network.threads=1
num.io.threads=2
`;

function createCertificate(directory: string) {
  const [cert, key] = [join(directory, 'cert.pem'), join(directory, 'key.pem')];
  const request = 'req -x509 -newkey rsa:2048 -nodes -subj /CN=kafka -addext subjectAltName=IP:127.0.0.1';
  execFileSync('openssl', [...request.split(' '), '-out', cert, '-keyout', key], { stdio: 'pipe' });
  writeFileSync(join(directory, 'keystore.pem'), `${readFileSync(key)}${readFileSync(cert)}`);
  return { cert, key };
}

export async function startKafka(count: number, properties = '') {
  const directory = temporaryDirectory();
  const { cert, key } = createCertificate(directory);
  const addresses = await Promise.all(Array.from({ length: count }, (_, id) => newNode(id)));
  const users = [256, 512].map((bits) => `--add-scram=SCRAM-SHA-${bits}=[name=scram${bits},password=${PASSWORD}]`);
  const nodes = addresses.map((node) => {
    const file = join(directory, `${node.id}.properties`);
    writeFileSync(file, propertiesOf(node, addresses, directory) + properties);
    const format = ['format', '--cluster-id=cm9idXN0bXEta2Fma2EtMQ', ...users, '--config', file];
    return { ...node, broker: java('Launcher', 'Broker', ...format) };
  });
  const control = java('Control', nodes.map(({ plaintext }) => plaintext).join());
  /** Runs a command of Control.java. */
  const run = async <Result>(command: string): Promise<Result> => {
    control.writeLine(command);
    return JSON.parse(await control.readLine());
  };
  const started = eventually(async () => {
    if ((await run('brokers')) !== count) throw new Error('a Kafka broker has not started');
  });
  await Promise.race([started, ...nodes.map(({ broker }) => broker.output())]);
  return { nodes, cert, key, run, read: (topic: string) => run<StoredRecord[]>(`read ${topic}`) };
}

export type ApacheKafka = Awaited<ReturnType<typeof startKafka>>;
