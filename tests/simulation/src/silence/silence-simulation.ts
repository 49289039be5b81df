// 1,200 topics publish for two weeks to the real silence monitor, on a manual clock. The broker stops or crashes every
// day or two, and the wall clock jumps. In the second week, some devices are stopped on purpose.
//
// Violations: an alarm for a device that still runs, and a stopped device that is not reported within a minute of twice
// its longest gap. Each restart extends that deadline by the downtime and the time to reconnect.

import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { createPrng, type Prng } from '@robustmq/stdx/prng';
import { MemoryShardStorage } from '@robustmq/storage-adapter';
import { RetainedTrie } from '../../../../packages/mqtt-broker/src/publishing/retained/store/retained-trie.js';
import { AlarmStore } from '../../../../packages/mqtt-broker/src/publishing/silence/alarm-store.js';
import { SilenceMonitor } from '../../../../packages/mqtt-broker/src/publishing/silence/silence-monitor.js';
import { resolveWatchRules } from '../../../../packages/mqtt-broker/src/publishing/silence/watch-rules.js';
import { encodeStoredMessage } from '../../../../packages/mqtt-broker/src/storage/log/stored-message.js';
import { DAY, DEVICE_KINDS, type DeviceKind, HOUR } from './devices.js';

interface SilenceSimulationReport {
  readonly seed: number;
  readonly trace: number;
  readonly simulatedMs: number;
  readonly faults: { readonly restarts: number };
  readonly watched: number;
  readonly stopped: number;
  readonly reported: number;
  readonly violation: string | undefined;
}

interface Device {
  readonly topic: string;
  readonly client: string;
  readonly expected: DeviceKind['expected'];
  readonly next: (last: number) => number;
  readonly stopsAt: number;
  /** How long the client takes to reconnect after a restart. */
  readonly reconnectDelay: number;
  longestGap: number;
  /** Set when the device has stopped. */
  deadline: number | undefined;
}

const WEEK = 7 * DAY;
const END = 2 * WEEK;
/** Ten minutes to reconnect, and five minutes of uptime that a crash may lose. */
const RESTART_ALLOWANCE = 900;
const turn = () => new Promise((resolve) => setImmediate(resolve));

export function simulateSilence(seed: number): Promise<SilenceSimulationReport> {
  return new SilenceSimulation(seed).run();
}

class SilenceSimulation {
  readonly #seed: number;
  readonly #prng: Prng;
  readonly #clock = new ManualClock();
  readonly #storage = new MemoryShardStorage({ clock: this.#clock });
  readonly #retained = new RetainedTrie<Buffer>();
  readonly #devices = new Map<string, Device>();
  /** The devices that publish in each second. */
  readonly #schedule = new Map<number, Device[]>();
  readonly #unreported = new Set<Device>();
  #now = 0;
  #startedAt = Number.NEGATIVE_INFINITY;
  #stopsAt = 0;
  #violation: string | undefined;
  readonly #counts = { stopped: 0, reported: 0 };

  constructor(seed: number) {
    this.#seed = seed;
    this.#prng = createPrng(String(seed));
    const prng = this.#prng;
    for (const [name, { expected, perClient = 1, create }] of Object.entries(DEVICE_KINDS))
      for (let i = 0; i < 100; i++) {
        const isStopped = expected === 'regular' && prng.between(1, 5) === 1;
        const device: Device = {
          topic: `${name}/${i}`,
          client: `${name}-${Math.floor(i / perClient)}`,
          expected,
          next: create(prng),
          stopsAt: isStopped ? prng.between(WEEK, END - 3 * DAY) : Number.POSITIVE_INFINITY,
          reconnectDelay: prng.between(2, 540),
          longestGap: 0,
          deadline: undefined,
        };
        this.#devices.set(device.topic, device);
        this.#plan(device, device.next(prng.between(0, HOUR)));
      }
  }

  async run(): Promise<SilenceSimulationReport> {
    const prng = this.#prng;
    let [restarts, watched] = [0, 0];
    while (this.#now < END && this.#violation === undefined) {
      this.#stopsAt = Math.min(END, this.#now + prng.between(30 * HOUR, 48 * HOUR));
      const monitor = this.#startMonitor();
      await this.#runUntil(this.#now + HOUR, monitor);
      this.#clock.setWallTime(this.#clock.wallTime() + prng.between(-HOUR, 0) * 1000);
      await this.#runUntil(this.#stopsAt, monitor);
      watched = monitor.table.counts.watched;
      if (prng.between(0, 1) === 0) await monitor.close();
      else monitor.stop();
      const downtime = prng.between(0, 1) === 0 ? prng.between(5, 60) : prng.between(60, 3 * HOUR);
      await this.#runUntil(this.#now + downtime, undefined);
      for (const device of this.#unreported) device.deadline = (device.deadline ?? 0) + downtime + RESTART_ALLOWANCE;
      this.#startedAt = this.#now;
      restarts++;
    }
    const { stopped, reported } = this.#counts;
    if (watched < 650 || stopped < 100 || reported < stopped)
      this.#violate(`${watched} topics are watched, and ${reported} of ${stopped} stopped topics were reported`);
    const result = { seed: this.#seed, trace: this.#counts.reported, simulatedMs: this.#now * 1000 };
    return { ...result, faults: { restarts }, watched, ...this.#counts, violation: this.#violation };
  }

  #startMonitor(): SilenceMonitor {
    const [clock, retained, logger] = [this.#clock, this.#retained, nullLogger];
    const store = new AlarmStore({
      storage: this.#storage,
      clock,
      logger,
      tenant: 'default',
      retained: { match: (filter) => retained.match(filter), settledSoon: async () => 'all' },
      publish: async (message) => {
        const { topicName, payload } = message;
        const origin = { properties: undefined, publisherId: '', publishedAtMs: 0, expiresAtMs: undefined };
        if (payload.length === 0) retained.delete(topicName);
        else if (retained.get(topicName) !== undefined) this.#violate(`${topicName} was published twice`);
        else retained.set(topicName, encodeStoredMessage({ ...message, ...origin }));
      },
    });
    let silent = 0;
    // Periodic saves that a later one overwrites are skipped, because they would take most of the run time.
    const save: AlarmStore['save'] = async (table, now) => {
      if (this.#stopsAt - this.#now < 900 || table.counts.silent !== silent) await store.save(table, now);
      silent = table.counts.silent;
    };
    return new SilenceMonitor(
      {
        clock,
        logger,
        peers: () => [],
        nextSecond: () => {},
        store: { load: (...given) => store.load(...given), save },
        events: { add: (_kind, { topic = '' }) => this.#onSilent(topic) },
      },
      resolveWatchRules(['#']),
    );
  }

  async #runUntil(end: number, monitor: SilenceMonitor | undefined): Promise<void> {
    while (this.#now < end && this.#violation === undefined) {
      const now = ++this.#now;
      this.#clock.advance(1000);
      if (monitor?.isLoaded === false) for (let i = 0; i < 100; i++) await turn();
      for (const device of this.#schedule.get(now) ?? []) this.#publish(device, monitor);
      this.#schedule.delete(now);
      if (now % 10 !== 0 || monitor === undefined) continue;
      await turn();
      for (const { topic, deadline = END } of this.#unreported)
        if (now > deadline) this.#violate(`${topic} has stopped, and was not reported in time`);
    }
  }

  #publish(device: Device, monitor: SilenceMonitor | undefined): void {
    const now = this.#now;
    if (now >= this.#startedAt + device.reconnectDelay) monitor?.record([device.topic, device.client], 1);
    const next = device.next(now);
    if (next < device.stopsAt) {
      device.longestGap = Math.max(device.longestGap, next - now);
      this.#plan(device, next);
    } else if (device.expected === 'regular') {
      const isReconnecting = now < this.#startedAt + RESTART_ALLOWANCE;
      device.deadline = now + 2 * device.longestGap + 60 + (isReconnecting ? RESTART_ALLOWANCE : 0);
      this.#unreported.add(device);
      this.#counts.stopped++;
    }
  }

  #plan(device: Device, at: number): void {
    if (this.#schedule.get(at)?.push(device) === undefined) this.#schedule.set(at, [device]);
  }

  #onSilent(topic: string): void {
    const device = this.#devices.get(topic);
    if (device?.deadline !== undefined) this.#counts.reported += Number(this.#unreported.delete(device));
    else if (this.#now > WEEK || device?.expected === 'irregular') this.#violate(`false alarm for ${topic}`);
  }

  #violate(what: string): void {
    this.#violation ??= `on day ${(this.#now / DAY).toFixed(3)}: ${what}`;
  }
}
