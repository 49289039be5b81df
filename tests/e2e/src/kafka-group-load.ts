// MQTT devices that publish numbered messages, and librdkafka members of one consumer group that read them.

import { spawn } from 'node:child_process';
import { EventEmitter, once } from 'node:events';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { systemClock } from '@robustmq/stdx/clock';
import { pause } from '@robustmq/stdx/pause';
import { cleanups, connectToAny } from './clients.js';

const SCRIPT = fileURLToPath(new URL('kafka_member.py', import.meta.url));
const DEVICES = 12;
const PUBLISH_INTERVAL_MS = 100;

type MemberEvent = { readonly at: number } & (
  | { readonly kind: 'assigned'; readonly partitions: readonly number[] }
  | { readonly kind: 'committed'; readonly partition: number; readonly offset: number }
  | {
      readonly kind: 'record';
      readonly partition: number;
      readonly offset: number;
      readonly key: string;
      readonly value: number;
    }
);

export interface Member {
  readonly events: readonly MemberEvent[];
  kill(): Promise<unknown>;
}

export class KafkaGroupLoad {
  readonly #members: Member[] = [];
  readonly #changes = new EventEmitter();
  readonly #stopped = new AbortController();
  /** By topic, the number of acknowledged messages, and the highest number received. */
  readonly #acknowledged = new Map<string, number>();
  readonly #received = new Map<string, number>();
  #publishing: Promise<unknown> = Promise.resolve();

  /** `addresses` are the MQTT host:port of the nodes. */
  async startPublishing(addresses: readonly string[]): Promise<void> {
    const client = await connectToAny(addresses, { clientId: 'devices', keepalive: 2 });
    const { signal } = this.#stopped;
    cleanups.push(async () => this.#stopped.abort());
    const publish = async (topic: string) => {
      for (let count = 1; !signal.aborted; await pause(systemClock, PUBLISH_INTERVAL_MS)) {
        const isAcknowledged = await client.publishAsync(topic, String(count), { qos: 1 }).then(Boolean, () => false);
        if (isAcknowledged) this.#acknowledged.set(topic, count++);
      }
    };
    this.#publishing = Promise.all(Array.from({ length: DEVICES }, (_, device) => publish(`sensors/${device}`)));
  }

  startMember(servers: readonly string[], settings: readonly string[] = []): Member {
    const args = [SCRIPT, servers.join(), 'lake', 'sensors', ...settings];
    const child = spawn('/usr/bin/python3', args, { stdio: ['ignore', 'pipe', 'inherit'] });
    const closed = once(child, 'close');
    const events: MemberEvent[] = [];
    createInterface({ input: child.stdout }).on('line', (line) => {
      const event: MemberEvent = JSON.parse(line);
      events.push(event);
      if (event.kind === 'record')
        this.#received.set(event.key, Math.max(event.value, this.#received.get(event.key) ?? 0));
      this.#changes.emit('change');
    });
    const kill = () => {
      child.kill('SIGKILL');
      return closed;
    };
    cleanups.push(kill);
    this.#members.push({ events, kill });
    return { events, kill };
  }

  async until(isMet: () => boolean): Promise<void> {
    while (!isMet()) await once(this.#changes, 'change');
  }

  /** Resolves when the group has received a later message of every device, and these members have committed. */
  async progress(...members: readonly Member[]): Promise<void> {
    const before = new Map(this.#acknowledged);
    const seen = members.map(({ events }) => events.length);
    await this.until(
      () =>
        this.#received.size === DEVICES &&
        [...this.#received].every(([topic, count]) => count > (before.get(topic) ?? 0) + 1) &&
        members.every(({ events }, index) => events.slice(seen[index]).some(({ kind }) => kind === 'committed')),
    );
  }

  /** Stops publishing, and resolves when the group has received the last message of every device. */
  async finish(): Promise<void> {
    this.#stopped.abort();
    await this.#publishing;
    await this.until(() =>
      [...this.#acknowledged].every(([topic, count]) => (this.#received.get(topic) ?? 0) >= count),
    );
  }

  /** Lists the messages that arrived before an earlier one of their topic. With finish(), none means none was lost. */
  skipped(): string[] {
    const highest = new Map<string, number>();
    const records = this.#members.flatMap(({ events }) => events).filter((event) => event.kind === 'record');
    return records
      .sort((one, other) => one.at - other.at)
      .flatMap(({ key, value }) => {
        const before = highest.get(key) ?? 0;
        highest.set(key, Math.max(before, value));
        return value > before + 1 ? [`${key}: ${value} after ${before}`] : [];
      });
  }

  /** Lists the records that a member received twice in one assignment, or although they were committed before it. */
  repeatedWithoutCause(): string[] {
    const commits = this.#members.flatMap(({ events }) => events).filter((event) => event.kind === 'committed');
    return this.#members.flatMap(({ events }) => {
      const lowest = new Map<number, number>();
      return events.flatMap((event) => {
        for (const partition of event.kind === 'assigned' ? event.partitions : []) {
          const earlier = commits.filter((commit) => commit.partition === partition && commit.at < event.at);
          lowest.set(partition, Math.max(0, ...earlier.map(({ offset }) => offset)));
        }
        if (event.kind !== 'record') return [];
        const expected = lowest.get(event.partition) ?? 0;
        lowest.set(event.partition, event.offset + 1);
        return event.offset < expected ? [`partition ${event.partition}: ${event.offset} instead of ${expected}`] : [];
      });
    });
  }
}
