// Driver for Paho (Python). One src/paho_client.py process owns all connections.

import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { EventEmitter, once } from 'node:events';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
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

/** Prefer Debian's Python, which finds Debian's packages regardless of PATH. */
export const pythonWithPaho = (): string | undefined =>
  ['/usr/bin/python3', 'python3'].find((command) => spawnSync(command, ['-c', 'import paho.mqtt.client']).status === 0);

/** The process, and the events of each of its connections. */
export class PahoProcess {
  readonly #child: ChildProcess;
  readonly #connections = new Map<number, EventEmitter>();
  #next = 1;

  constructor(python: string) {
    const script = fileURLToPath(new URL('./paho_client.py', import.meta.url));
    this.#child = spawn(python, [script], { stdio: ['pipe', 'pipe', 'inherit'] });
    if (!this.#child.stdout) throw new Error('the process has no stdout');
    createInterface({ input: this.#child.stdout }).on('line', (line) => {
      const event = JSON.parse(line);
      this.#connections.get(event.connection)?.emit(event.event, event);
    });
  }

  open(): PahoConnection {
    const id = this.#next++;
    const connection = new PahoConnection((command) => {
      this.#child.stdin?.write(`${JSON.stringify({ connection: id, ...command })}\n`);
    });
    this.#connections.set(id, connection.events);
    return connection;
  }

  async close(): Promise<void> {
    if (this.#child.exitCode !== null || this.#child.signalCode !== null) return;
    const ended = once(this.#child, 'close');
    this.#child.kill('SIGKILL');
    await ended;
  }
}

class PahoConnection {
  readonly events = new EventEmitter();
  readonly tell: (command: object) => void;
  readonly closed: Promise<void>;
  readonly failed: Promise<never>;

  constructor(tell: (command: object) => void) {
    this.tell = tell;
    this.closed = new Promise((resolve) => this.events.once('closed', () => resolve()));
    this.failed = new Promise((_, reject) => {
      this.events.once('failed', ({ reason }) => reject(new Error(reason)));
    });
    this.failed.catch(() => {}); // pending calls report the failure
  }

  /** Sends the command and waits for its response event. */
  async ask<T>(command: object, event: string): Promise<T> {
    const answer = new Promise<T>((resolve) => this.events.once(event, resolve));
    const over = this.closed.then(() => {
      const why = `Paho: the connection was closed before it was ${event}`;
      throw event === 'connected' ? new TurnedAway(why) : new Error(why);
    });
    this.tell(command);
    const outcome = Promise.race([answer, this.failed, over]);
    return await inTime(outcome, () => `Paho: ${event} after ${JSON.stringify(command)}`);
  }
}

export class PahoClient implements ClientProgram {
  readonly name: string;
  readonly version: '3.1.1' | '5.0';
  readonly transports: readonly Transport[] = ['tcp', 'ws', 'tls'];
  readonly #process: PahoProcess;

  constructor(version: '3.1.1' | '5.0', process: PahoProcess) {
    this.version = version;
    this.name = `Paho, MQTT ${version}`;
    this.#process = process;
  }

  listen(broker: BrokerAddress, options: ListenOptions): Promise<Listener> {
    return untilAnswered(() => this.#listen(broker, options));
  }

  publish(broker: BrokerAddress, options: PublishOptions): Promise<void> {
    return untilAnswered(() => this.#publish(broker, options));
  }

  async #listen(broker: BrokerAddress, options: ListenOptions): Promise<Listener> {
    const inbox = new Inbox();
    const connection = this.#process.open();
    connection.events.on('message', ({ message }) => inbox.add(message));
    await this.#connect(connection, broker, options);
    const subscribe = { command: 'subscribe', filters: options.filters, qos: options.qos ?? 1 };
    const { granted } = await connection.ask<{ granted: number[] }>(subscribe, 'subscribed');
    const { closed } = connection;
    const endBy = async (command: string) => {
      connection.tell({ command });
      await inTime(closed, () => `Paho: closed after ${command}`);
    };
    return { inbox, granted, closed, leave: () => endBy('leave'), vanish: () => endBy('vanish') };
  }

  async #publish(broker: BrokerAddress, options: PublishOptions): Promise<void> {
    const { topic, payloads, qos = 1, retain = false, expirySeconds = null } = options;
    const connection = this.#process.open();
    await this.#connect(connection, broker, options);
    let missing = payloads.length;
    const published = new Promise<void>((resolve) => {
      connection.events.on('published', () => {
        if (--missing === 0) resolve();
      });
    });
    connection.tell({ command: 'publish', topic, payloads, qos, retain, expirySeconds });
    const done = Promise.race([published, connection.failed]);
    await inTime(done, () => `Paho: ${missing} acknowledgements of ${payloads.length} for ${topic}`);
    connection.tell({ command: 'leave' });
    await connection.closed;
  }

  close(): Promise<void> {
    return this.#process.close();
  }

  async #connect(connection: PahoConnection, broker: BrokerAddress, options: ConnectOptions): Promise<void> {
    const { through = 'tcp', clientId, sessionSeconds, will, login } = options;
    const address = through === 'tls' ? broker.tls?.address : broker[through];
    const [host, port] = (address ?? '').split(':');
    const path = through === 'ws' ? '/mqtt' : null;
    const caFile = through === 'tls' ? broker.tls?.caFile : undefined;
    const given = { clientId, sessionSeconds, will, login, caFile };
    const command = { command: 'connect', host, port: Number(port), path, version: this.version, options: given };
    const { refusal } = await connection.ask<{ refusal: string | null }>(command, 'connected');
    if (refusal !== null) throw new Refused(refusal);
  }
}
