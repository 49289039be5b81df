// Records every packet of one client, user, address or topic for troubleshooting.
//
//   - While no trace is running, a packet costs one comparison.
//   - A trace can start before its client connects, and expires automatically.

import { assert } from '@robustmq/stdx/assert';
import { MiB } from '@robustmq/stdx/byte-size';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import type { Message } from '../protocol/message.js';
import { topicMatches } from '../protocol/topic-filter.js';

/** Limits for all traces of this broker combined. */
const ENTRIES_MAX = 10_000;
const BYTES_MAX = 16 * MiB;
/** Memory overhead of an entry, excluding its strings. */
const ENTRY_BYTES = 150;
const TRACES_MAX = 8;
const PAYLOAD_BYTES_MAX = 1024;

export interface TraceOptions {
  readonly id: string;
  readonly of: 'client' | 'user' | 'address' | 'topic';
  /** A client id, a user name, an address without its port, or a topic filter. */
  readonly value: string;
  readonly payloads: boolean;
  readonly forMs: number;
}

export interface TraceEntry {
  /** Sequence number, increasing with each entry of this broker. */
  readonly number: number;
  readonly trace: string;
  readonly atMs: number;
  /** `in`: from the client. `out`: to the client. `broker`: an action of the broker. */
  readonly way: 'in' | 'out' | 'broker';
  readonly client: string;
  readonly say: string;
  readonly topic?: string | undefined;
  /** The truncated payload, if the trace records payloads. */
  readonly payload?: Buffer | undefined;
}

export interface TracedClient {
  readonly clientId: string;
  readonly username?: string | undefined;
  readonly peer?: { readonly address: string } | undefined;
}

interface BufferedEntry {
  readonly way: TraceEntry['way'];
  readonly say: () => string;
  readonly topic?: string | undefined;
  readonly payload?: Buffer | undefined;
}

interface Running extends TraceOptions {
  readonly timer: Timer;
  readonly untilMs: number;
}

/** The traces of one broker. */
export class PacketTraces {
  /** Whether callers must report packets. */
  isOn = false;
  readonly #clock: Clock;
  readonly #running = new Map<string, Running>();
  #entries: TraceEntry[] = [];
  #bytes = 0;
  #number = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get running(): readonly (TraceOptions & { readonly untilMs: number })[] {
    return Array.from(this.#running.values(), ({ timer: _, ...options }) => options);
  }

  /** Starts a trace. Returns `full` if the limit of running traces is reached. */
  begin(options: TraceOptions): 'begun' | 'full' {
    if (this.#running.size >= TRACES_MAX && !this.#running.has(options.id)) return 'full';
    this.end(options.id);
    const timer = this.#clock.setTimer(options.forMs, () => this.end(options.id));
    this.#running.set(options.id, { ...options, timer, untilMs: this.#clock.wallTime() + options.forMs });
    this.isOn = true;
    return 'begun';
  }

  /** Stops a trace. Its entries remain until newer entries evict them. */
  end(id: string): void {
    this.#running.get(id)?.timer.cancel();
    this.#running.delete(id);
    this.isOn = this.#running.size > 0;
  }

  /** Stops a trace and deletes its entries. */
  delete(id: string): void {
    this.end(id);
    this.#entries = this.#entries.filter(({ trace }) => trace !== id);
    this.#bytes = this.#entries.reduce((sum, entry) => sum + bytesOf(entry), 0);
  }

  /** Removes the payloads of the entries that match by their topic and time. */
  forgetPayloads(matches: (topicName: string, atMs: number) => boolean): void {
    this.#entries = this.#entries.map((entry) =>
      entry.topic !== undefined && matches(entry.topic, entry.atMs) ? { ...entry, payload: undefined } : entry,
    );
    this.#bytes = this.#entries.reduce((sum, entry) => sum + bytesOf(entry), 0);
  }

  close(): void {
    for (const id of [...this.#running.keys()]) this.end(id);
  }

  /** Returns the entries of a trace after sequence number `behind`, oldest first. */
  entriesOf(id: string, { behind, limit }: { readonly behind: number; readonly limit: number }): readonly TraceEntry[] {
    const found: TraceEntry[] = [];
    for (const entry of this.#entries) {
      if (entry.trace !== id || entry.number <= behind) continue;
      found.push(entry);
      if (found.length >= limit) break;
    }
    return found;
  }

  note(client: TracedClient, noted: BufferedEntry): void {
    for (const trace of this.#running.values()) {
      if (!concerns(trace, client, noted.topic)) continue;
      const { way, topic, payload } = noted;
      const kept =
        trace.payloads && payload !== undefined ? Buffer.from(payload.subarray(0, PAYLOAD_BYTES_MAX)) : undefined;
      this.#add({
        number: ++this.#number,
        trace: trace.id,
        atMs: this.#clock.wallTime(),
        way,
        client: client.clientId,
        say: noted.say(),
        topic,
        payload: kept,
      });
    }
  }

  /** Records a PUBLISH in either direction. */
  publish(
    client: TracedClient,
    way: 'in' | 'out',
    message: Pick<Message, 'topicName' | 'payload' | 'qos' | 'retain'>,
  ): void {
    const { topicName: topic, payload, qos, retain } = message;
    const say = () =>
      `PUBLISH ${topic}, QoS ${qos}${retain ? ', retain' : ''}, ${payload.length} ${payload.length === 1 ? 'byte' : 'bytes'}`;
    this.note(client, { way, topic, payload, say });
  }

  #add(entry: TraceEntry): void {
    this.#entries.push(entry);
    this.#bytes += bytesOf(entry);
    if (this.#entries.length <= ENTRIES_MAX && this.#bytes <= BYTES_MAX) return;
    const gone = this.#entries.splice(0, Math.ceil(this.#entries.length / 10)); // evict in batches
    for (const one of gone) this.#bytes -= bytesOf(one);
    assert(this.#bytes >= 0, 'trace bytes must not be negative');
  }
}

function concerns({ of, value }: TraceOptions, { clientId, username, peer }: TracedClient, topic?: string): boolean {
  switch (of) {
    case 'client':
      return clientId === value;
    case 'user':
      return username === value;
    case 'address':
      return peer?.address === value;
    case 'topic':
      return topic !== undefined && topicMatches(value, topic);
  }
}

const bytesOf = ({ client, say, payload, topic = '' }: TraceEntry): number =>
  ENTRY_BYTES + client.length + say.length + topic.length + (payload?.length ?? 0);
