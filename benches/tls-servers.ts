// Starts servers with a TLS listener, and with a user, a rule and a stored session for each device.

import { type ChildProcess, execFileSync } from 'node:child_process';
import { pbkdf2Sync, randomBytes } from 'node:crypto';
import { mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createSecureContext, type SecureContext } from 'node:tls';
import { at } from '@robustmq/stdx/at';
import type { BrokerKind } from './brokers.js';
import { copyDevice, deviceOf, startAll, startFleet, stopAll } from './fleet-setup.js';
import { freePort, launch, stop, waitForPort } from './processes.js';
import { concurrently, connectPacket, runClient, subscribePacket } from './raw-clients.js';

/** The first devices are also the backend, which may read all telemetry. */
export const BACKENDS = 2;
export const BACKEND_FILTER = '$share/backend/devices/+/telemetry';
const TELEMETRY = 'devices/+/telemetry';
const CHOSEN_PASSWORD = 'a password that somebody chose';

export interface TlsServers {
  readonly nodes: readonly { readonly process: ChildProcess; readonly port: number }[];
  readonly secureContext: SecureContext;
  /** All devices have the same one, but the servers check it for each. */
  readonly password: string;
}

interface Setup {
  readonly scratch: string;
  readonly devices: number;
  readonly launcher?: string | undefined;
}

const namesOf = (length: number): string[] => Array.from({ length }, (_, i) => deviceOf(i));

export async function startRobustmq(setup: Setup, passwords: 'generated' | 'chosen', size: 1 | 3): Promise<TlsServers> {
  const { cert, key, secureContext } = createCertificate(setup.scratch);
  const ports = await Promise.all(Array.from({ length: size }, freePort));
  const backendRules = namesOf(BACKENDS).map((name) => `allow subscribe user=${name} ${TELEMETRY}`);
  const settingsOf = (i: number) => [
    `mqtt.listeners.tls.bind=127.0.0.1:${ports[i]}`,
    `mqtt.listeners.tls.cert=${cert}`,
    `mqtt.listeners.tls.key=${key}`,
    `mqtt.acl.rules=${[`allow all devices/\${username}/#`, ...backendRules].join(',')}`,
  ];
  const nodes = await startFleet(size, settingsOf, setup.launcher);
  const add = ['users', 'add', deviceOf(0)];
  let password = CHOSEN_PASSWORD;
  const canGenerate = (await nodes[0].command([...add, '--help'])).includes('--generate'); // an earlier build may not
  if (passwords === 'chosen' || !canGenerate) await nodes[0].command(add, `${password}\n`);
  else password = (await nodes[0].command([...add, '--generate'])).trim();
  await createSessions(nodes[0].ports.mqtt, 1, password);
  await copyDevice(nodes, ['users', 'sessions', 'subs'], setup.devices);
  await stopAll(nodes, 'SIGTERM');
  await startAll(nodes);
  return { nodes: nodes.map(({ process }, i) => ({ process, port: at(ports, i) })), secureContext, password };
}

export async function startMosquitto(setup: Setup, kind: BrokerKind): Promise<TlsServers> {
  const { directory, cert, key, secureContext } = createCertificate(setup.scratch);
  const [plainPort, port, salt] = [await freePort(), await freePort(), randomBytes(12)];
  const hash = [salt, pbkdf2Sync(CHOSEN_PASSWORD, salt, 101, 64, 'sha512')].map((part) => part.toString('base64'));
  const append = (file: string, lines: readonly string[]): string => {
    writeFileSync(file, `${lines.join('\n')}\n`, { flag: 'a', mode: 0o600 });
    return file;
  };
  const users = namesOf(setup.devices).map((name) => `${name}:$7$101$${hash.join('$')}`);
  const rules = namesOf(BACKENDS).map((name) => `user ${name}\ntopic read ${TELEMETRY}\ntopic read ${BACKEND_FILTER}`);
  const command = await kind.command(plainPort, directory);
  append(at(command, command.length - 1), [
    `password_file ${append(join(directory, 'passwords'), users)}`,
    `acl_file ${append(join(directory, 'acl'), [...rules, 'pattern readwrite devices/%u/#'])}`,
    `listener ${port} 127.0.0.1`,
    `certfile ${cert}`,
    `keyfile ${key}`,
  ]);
  const first = launch(command);
  await waitForPort(first, plainPort);
  await createSessions(plainPort, setup.devices, CHOSEN_PASSWORD);
  await stop(first, 'SIGTERM');
  const process = launch(command);
  await waitForPort(process, plainPort);
  return { nodes: [{ process, port }], secureContext, password: CHOSEN_PASSWORD };
}

function createSessions(port: number, count: number, password: string): Promise<void> {
  return concurrently(count, 50, (i) => {
    const id = deviceOf(i);
    return runClient(port, [connectPacket(id, 'persistent', password), subscribePacket(`devices/${id}/commands/#`)]);
  });
}

export function createCertificate(scratch: string) {
  const directory = mkdtempSync(join(scratch, 'tls-'));
  const [cert, key] = [join(directory, 'server.pem'), join(directory, 'server.key')];
  const request = 'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 90 -subj /CN=localhost';
  execFileSync('openssl', [...request.split(' '), '-out', cert, '-keyout', key], { stdio: 'ignore' });
  // Which key exchange Node prefers depends on its version.
  return { directory, cert, key, secureContext: createSecureContext({ ca: readFileSync(cert), ecdhCurve: 'X25519' }) };
}
