// A connection that sends the actions of a program, and describes what it receives. It leaves out what depends on
// timing: packet ids, the position of responses, and the order among retained topics.

import { EventEmitter, once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { generate, type IPublishPacket, type Packet, parser } from 'mqtt-packet';
import type { Action } from './program.js';

const TIMEOUT_MS = 30_000;
/** The packet ids from here on belong to flush(). */
const OWN_IDS = 60_000;

export class RecordingClient {
  readonly #socket: Socket;
  readonly #prefix: string;
  readonly #clientId: string;
  readonly #markerTopic: string;
  readonly #options: { readonly protocolVersion: number };
  readonly #events = new EventEmitter();
  #responses: string[] = [];
  #messages: IPublishPacket[] = [];
  #held: Packet[] | undefined;
  /** The number of responses that the broker owes. */
  #owed = 0;
  #lastId = 0;
  #markers = { sent: 0, received: 0 };
  #state: 'open' | 'leaving' | 'closed' = 'open';

  constructor(port: number, prefix: string, name: string, protocolVersion: number) {
    this.#prefix = prefix;
    this.#clientId = `${prefix}-${name}`;
    this.#markerTopic = `marker/${prefix}/${Buffer.from(name).toString('hex')}`;
    this.#options = { protocolVersion };
    const packets = parser(this.#options).on('packet', (packet) => this.#onPacket(packet));
    this.#socket = connect({ port, host: '127.0.0.1', noDelay: true })
      .on('data', (bytes: Buffer) => packets.parse(bytes))
      .on('error', () => {}) // recorded as a close
      .on('close', () => {
        if (this.#state === 'open') this.#responses.push('closed');
        this.#state = 'closed';
        this.#events.emit('change');
      });
  }

  /** Resolves when the broker has answered all requests. */
  async perform(actions: readonly Action[]): Promise<void> {
    this.#socket.cork();
    for (const action of actions) this.#perform(action);
    this.#socket.uncork();
    await this.#until(() => this.#owed <= 0 && this.#state === 'open');
  }

  /** Resolves when the client has all earlier messages, because a marker that it sends to itself follows them. */
  async flush(): Promise<void> {
    const topic = this.#markerTopic;
    if (this.#markers.sent === 0)
      await this.perform([{ cmd: 'subscribe', messageId: OWN_IDS, subscriptions: [{ topic, qos: 1 }] }]);
    const messageId = OWN_IDS + ++this.#markers.sent;
    await this.perform([{ cmd: 'publish', messageId, topic, payload: '', qos: 1, retain: false, dup: false }]);
    await this.#until(() => this.#markers.received >= this.#markers.sent && this.#owed <= 0);
    await this.perform([{ cmd: 'pingreq' }]); // the broker has then read the acknowledgements
  }

  untilMessage(): Promise<void> {
    return this.#until(() => this.#messages.length > 0);
  }

  untilClosed(): Promise<void> {
    return this.#until(() => false);
  }

  /** Describes what has arrived since the last call. */
  take(): string {
    const runs: IPublishPacket[][] = [];
    for (const message of this.#messages) {
      if (message.retain && runs.at(-1)?.[0]?.retain) runs.at(-1)?.push(message);
      else runs.push([message]);
    }
    const messages = runs.flatMap((run) => run.sort((a, b) => a.topic.localeCompare(b.topic))).map(describeMessage);
    const all = [...this.#responses.sort(), ...messages];
    [this.#responses, this.#messages] = [[], []];
    return all.join(', ').replaceAll(this.#prefix, '~');
  }

  destroy(): void {
    if (this.#state === 'open') this.#state = 'leaving';
    this.#socket.destroy();
  }

  #perform(action: Action): void {
    const full = (topic: string) => topic.replace('~', this.#prefix);
    const messageId = ++this.#lastId;
    switch (action.cmd) {
      case 'connect': {
        const will = action.will && { will: { ...action.will, topic: full(action.will.topic) } };
        this.#send({ ...action, clientId: this.#clientId, ...will });
        break;
      }
      case 'subscribe': {
        const subscriptions = action.subscriptions.map((one) => ({ ...one, topic: full(one.topic) }));
        this.#send({ messageId, ...action, subscriptions });
        break;
      }
      case 'unsubscribe':
        this.#send({ messageId, ...action, unsubscriptions: action.unsubscriptions.map(full) });
        break;
      case 'publish':
        this.#send({ messageId, ...action, topic: full(action.topic) });
        break;
      case 'bytes':
        this.#socket.write(Buffer.from(action.hex, 'hex'));
        break;
      case 'hold':
        this.#held ??= [];
        break;
      case 'release':
        for (const packet of this.#held ?? []) this.#send(packet);
        this.#held = undefined;
        break;
      case 'cut':
        this.destroy();
        break;
      default:
        this.#send(action);
    }
  }

  #send(packet: Packet): void {
    if (this.#state !== 'open') return;
    const { cmd } = packet;
    if (cmd === 'disconnect') this.#state = 'leaving';
    else if (cmd === 'publish' ? packet.qos > 0 : cmd !== 'puback' && cmd !== 'pubcomp') this.#owed++;
    this.#socket.write(generate(packet, this.#options));
  }

  #onPacket(packet: Packet): void {
    const { cmd, messageId = 0 } = packet;
    const acknowledge = (ack: Packet) => this.#held?.push(ack) ?? this.#send(ack);
    if (cmd !== 'publish') {
      if (cmd !== 'disconnect') this.#owed--;
      if (cmd === 'pubrec') acknowledge({ cmd: 'pubrel', messageId, reasonCode: 0 });
      if (cmd === 'pubrel') this.#send({ cmd: 'pubcomp', messageId, reasonCode: 0 });
      // A broker may close the connection after DISCONNECT before it has sent other responses.
      else if (cmd !== 'pingresp' && messageId < OWN_IDS && this.#state === 'open')
        this.#responses.push(describeResponse(packet));
    } else if (packet.topic === this.#markerTopic) {
      this.#markers.received++;
      this.#send({ cmd: 'puback', messageId, reasonCode: 0 });
    } else {
      this.#messages.push(packet);
      if (packet.qos > 0) acknowledge({ cmd: packet.qos === 1 ? 'puback' : 'pubrec', messageId, reasonCode: 0 });
    }
    this.#events.emit('change');
  }

  /** Also resolves when the connection closes. */
  async #until(holds: () => boolean): Promise<void> {
    const signal = AbortSignal.timeout(TIMEOUT_MS);
    while (this.#state !== 'closed' && !holds()) await once(this.#events, 'change', { signal });
  }
}

function describeMessage({ topic, payload, qos, retain, dup, properties = {} }: IPublishPacket): string {
  const { subscriptionIdentifier: ids, messageExpiryInterval: expiry, ...others } = properties;
  const traits = [
    retain && 'retained',
    dup && 'dup',
    ids && `id ${[ids].flat().sort().join('+')}`,
    expiry !== undefined && 'expires',
    ...Object.entries(others)
      .map(([name, value]) => `${name} ${JSON.stringify(value)}`)
      .sort(),
  ];
  return [`${topic}=${payload} q${qos}`, ...traits.filter(Boolean)].join(' ');
}

/** A broker is free to report "No matching subscribers" as success. */
const NO_MATCHING_SUBSCRIBERS = 0x10;

function describeResponse(packet: Packet): string {
  const { granted, reasonCode, returnCode, sessionPresent }: Record<string, unknown> = { ...packet };
  const codes = [granted ?? reasonCode ?? returnCode].flat().filter((code) => code && code !== NO_MATCHING_SUBSCRIBERS);
  return [packet.cmd, ...codes, ...(sessionPresent ? ['present'] : [])].join(' ');
}
