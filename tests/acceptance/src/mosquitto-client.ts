// Driver for Debian's mosquitto_sub and mosquitto_pub, with one process per connection.

import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { systemClock } from '@robustmq/stdx/clock';
import {
  type BrokerAddress,
  type ClientProgram,
  type ConnectOptions,
  type Listener,
  type ListenOptions,
  type PublishOptions,
  Refused,
  type Transport,
  TurnedAway,
  untilAnswered,
} from './client.js';
import { Inbox, inTime } from './inbox.js';

/** A message as mosquitto_sub prints it with the format %j. */
interface PrintedMessage {
  readonly topic: string;
  readonly payload: string;
  readonly qos: number;
  readonly retain: number;
  readonly properties?: { readonly 'message-expiry-interval'?: number };
}

export const mosquittoIsInstalled = (): boolean => spawnSync('mosquitto_sub', ['--help']).error === undefined;

export class MosquittoClient implements ClientProgram {
  readonly name: string;
  readonly version: '3.1.1' | '5.0';
  readonly transports: readonly Transport[] = ['tcp', 'tls'];
  readonly #running = new Set<ChildProcess>();

  constructor(version: '3.1.1' | '5.0') {
    this.version = version;
    this.name = `mosquitto_sub and mosquitto_pub, MQTT ${version}`;
  }

  async listen(broker: BrokerAddress, options: ListenOptions): Promise<Listener> {
    const filters = options.filters.flatMap((filter) => ['-t', filter]);
    const args = [...this.#connection(broker, options), '-d', '-q', String(options.qos ?? 1), ...filters];
    // mosquitto_sub would buffer its piped output until it exits.
    const child = spawn('stdbuf', ['-oL', 'mosquitto_sub', '-F', '%j', ...args]);
    this.#running.add(child);
    const inbox = new Inbox();
    const closed = once(child, 'close').then(() => void this.#running.delete(child));
    const granted = new Promise<number[]>((resolve, reject) => {
      let isLetIn = false;
      const read = (line: string) => {
        if (line.startsWith('{')) inbox.add(messageOf(JSON.parse(line)));
        const codes = /^Subscribed \(mid: \d+\): (.*)/.exec(line)?.[1];
        if (codes !== undefined) resolve(codes.split(', ').map(Number));
        if (/Connection Refused|Connection error/i.test(line)) reject(new Refused(line));
        if (line.endsWith('received CONNACK (0)')) isLetIn = true;
        // mosquitto_sub reconnects automatically, but a closed connection must stay closed here.
        else if (line.endsWith('sending CONNECT') && isLetIn) child.kill('SIGKILL');
      };
      for (const stream of [child.stdout, child.stderr]) createInterface({ input: stream }).on('line', read);
      closed.then(() => reject(new Error(`mosquitto_sub ended before it had subscribed to ${options.filters}`)));
    });
    return {
      inbox,
      closed,
      granted: await inTime(granted, () => `SUBACK for ${options.filters}`),
      leave: () => end(child, 'SIGTERM'),
      vanish: () => end(child, 'SIGKILL'),
    };
  }

  publish(broker: BrokerAddress, options: PublishOptions): Promise<void> {
    return untilAnswered(() => this.#publish(broker, options));
  }

  async #publish(broker: BrokerAddress, options: PublishOptions): Promise<void> {
    const { topic, payloads, qos = 1, retain = false, expirySeconds } = options;
    const isClearing = payloads.length === 1 && payloads[0] === '';
    const args = [...this.#connection(broker, options), '-q', String(qos), '-t', topic, isClearing ? '-n' : '-l'];
    if (retain) args.push('-r');
    if (expirySeconds !== undefined) args.push('-D', 'publish', 'message-expiry-interval', String(expirySeconds));
    const child = spawn('mosquitto_pub', args);
    let said = '';
    child.stderr.on('data', (chunk) => {
      said += chunk;
    });
    child.stdin.on('error', () => {}); // a refused client may exit before it reads, which its exit code reports
    child.stdin.end(isClearing ? '' : `${payloads.join('\n')}\n`);
    const [code] = await inTime(once(child, 'close'), () => `the end of mosquitto_pub for ${topic}`);
    // With -l, mosquitto_pub reconnects automatically.
    if (isClearing && said.includes('connection was lost')) throw new TurnedAway(said);
    if (code !== 0) throw new Refused(`mosquitto_pub ended with ${code}: ${said}`);
  }

  async close(): Promise<void> {
    await Promise.all([...this.#running].map((child) => end(child, 'SIGKILL')));
  }

  #connection(broker: BrokerAddress, options: ConnectOptions): string[] {
    const { clientId, sessionSeconds, will, login, through = 'tcp' } = options;
    const isFive = this.version === '5.0';
    const [host = '', port = ''] = (through === 'tls' ? (broker.tls?.address ?? '') : broker.tcp).split(':');
    const args = ['-V', isFive ? 'mqttv5' : 'mqttv311', '-h', host, '-p', port];
    if (clientId !== undefined) args.push('-i', clientId);
    if (sessionSeconds !== undefined) args.push('-c', ...(isFive ? ['-x', String(sessionSeconds)] : []));
    if (login) args.push('-u', login.username, '-P', login.password);
    if (through === 'tls' && broker.tls) args.push('--cafile', broker.tls.caFile);
    if (will) {
      args.push('--will-topic', will.topic, '--will-payload', will.payload, '--will-qos', String(will.qos));
      if (will.retain) args.push('--will-retain');
      if (will.delaySeconds !== undefined) args.push('-D', 'will', 'will-delay-interval', String(will.delaySeconds));
    }
    return args;
  }
}

function messageOf({ topic, payload, qos, retain, properties }: PrintedMessage) {
  return { topic, payload, qos, retain: retain === 1, expirySeconds: properties?.['message-expiry-interval'] };
}

/**
 * mosquitto_sub deadlocks if it receives SIGTERM while it handles a message, because its signal handler takes a lock
 * that its loop holds.
 */
const BLOCKED_AFTER_MS = 5_000;

async function end(child: ChildProcess, signal: NodeJS.Signals): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return;
  const ended = once(child, 'close');
  child.kill(signal);
  const patience = systemClock.setTimer(BLOCKED_AFTER_MS, () => child.kill('SIGKILL'));
  await ended;
  patience.cancel();
}
