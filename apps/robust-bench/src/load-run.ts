// A load run: connect, settle, warm up, measure, drain and disconnect. Rates and latencies cover the measurement phase.
// Loss, duplicates and ordering are checked over the whole run.

import type { Clock } from '@robustmq/stdx/clock';
import { ConnectionRamp } from './connection-ramp.js';
import { Counters } from './counters.js';
import { type CpuTime, readCpuTime, readResidentBytes } from './cpu-usage.js';
import { BenchError } from './errors.js';
import { InterruptibleWait } from './interruptible-wait.js';
import { MessageLossDetector } from './message-loss-detector.js';
import type { ConnectionDeps } from './mqtt-connection.js';
import { PublishScheduler } from './publish-scheduler.js';
import { Publisher } from './publisher.js';
import { type CoresReport, type LoadReport, latencyReport } from './report.js';
import { checkLoadPlan, deliveriesPerMessage, type LoadPlan } from './run-parameters.js';
import { Subscriber, streamsOf } from './subscriber.js';
import { Teardown } from './teardown.js';

export interface RunDeps extends ConnectionDeps {
  /** The offset from clock.now() to the system-wide monotonic clock, in milliseconds. */
  readonly originMs: number;
  /** The processes whose CPU time and memory are reported. */
  readonly brokerPids: readonly number[];
  /** Ends the run early but gracefully. A report is still produced. */
  readonly stopSignal: AbortSignal;
  /** Called periodically during the run. */
  readonly onProgress: (progress: Progress) => void;
}

export interface Progress {
  readonly phase: 'connecting' | 'warming up' | 'measuring' | 'draining' | 'disconnecting';
  readonly counters: Readonly<Counters>;
  /** The number of sent messages that at least one subscriber has not received yet. */
  readonly inFlight: number;
  readonly lost: number;
}

const SETTLE_MS = 200;
const TICK_MS = 100;
const STALL_MS = 1000;
const DRAIN_POLL_MS = 20;
const DRAIN_MS_MAX = 60_000;

/** A snapshot of the counters. */
interface Sample {
  readonly atMs: number;
  readonly sent: number;
  readonly received: number;
  readonly acked: number;
  readonly cpu: CpuTime;
}

export class LoadRun {
  readonly #plan: LoadPlan;
  readonly #deps: RunDeps;
  readonly #clock: Clock;
  readonly #counters = new Counters();
  readonly #audit: MessageLossDetector;
  readonly #publishers: Publisher[] = [];
  readonly #subscribers: Subscriber[] = [];
  readonly #scheduler: PublishScheduler;
  readonly #wait: InterruptibleWait;
  readonly #ramp: ConnectionRamp;
  #phase: Progress['phase'] = 'connecting';
  #pingedMs = 0;

  constructor(plan: LoadPlan, deps: RunDeps) {
    this.#plan = checkLoadPlan(plan);
    this.#deps = deps;
    this.#clock = deps.clock;
    this.#audit = new MessageLossDetector(streamsOf(plan), plan.sides === 'both' ? 'zero' : 'any');
    this.#wait = new InterruptibleWait(deps.clock, deps.stopSignal);
    this.#scheduler = new PublishScheduler(this.#publishers, deps.clock, { rate: plan.rate, originMs: deps.originMs });
    this.#ramp = new ConnectionRamp(
      { count: this.#clients, concurrency: deps.target.concurrency, rate: 0, open: (number) => this.#open(number) },
      deps.clock,
    );
  }

  /** Throws UNAVAILABLE if any client fails to connect. Later failures are returned in the report's `failure`. */
  async run(): Promise<LoadReport> {
    await this.#wait.openOrStop(this.#ramp);
    const ticking = this.#wait.every(TICK_MS, () => this.#tick());
    await this.#wait.pause(SETTLE_MS);
    this.#phase = 'warming up';
    this.#counters.lastReceivedMs = this.#clock.now();
    this.#scheduler.start();
    await this.#wait.pause(this.#plan.warmupMs);

    this.#phase = 'measuring';
    const from = this.#sample();
    this.#counters.measuring = true;
    await this.#wait.pause(this.#plan.durationMs);
    this.#counters.measuring = false;
    const to = this.#sample();
    const residentBytes = readResidentBytes(this.#deps.brokerPids);
    this.#scheduler.stop();

    this.#phase = 'draining';
    await this.#drain(to.atMs);
    const drainedMs = this.#clock.now();
    this.#phase = 'disconnecting';
    ticking.cancel();
    const teardown = new Teardown([...this.#publishers, ...this.#subscribers], this.#deps);
    await teardown.run(this.#plan.session === 'persistent' ? this.#subscribers : []);
    this.#wait.release();
    return this.#report({ from, to, drainedMs, residentBytes });
  }

  /** The total number of clients. Subscribers connect first, so that they miss no message. */
  get #clients(): number {
    return this.#subscriberCount + (this.#plan.sides === 'subscribe' ? 0 : this.#plan.publishers);
  }

  get #subscriberCount(): number {
    return this.#plan.sides === 'publish' ? 0 : this.#plan.subscribers;
  }

  get #lost(): number {
    const { sides, qos } = this.#plan;
    const { sent, acked, refused } = this.#counters;
    if (sides === 'subscribe') return this.#audit.missing;
    if (sides === 'publish') return qos === 0 ? 0 : sent - acked - refused;
    return Math.max(0, this.#expected - this.#audit.unique);
  }

  get #expected(): number {
    return (this.#counters.sent - this.#counters.refused) * deliveriesPerMessage(this.#plan);
  }

  #open(number: number): void {
    const { target, clock, originMs } = this.#deps;
    const plan = this.#plan;
    const owner = {
      onReady: () => this.#ramp.onReady(number),
      onCapacity: () => this.#scheduler.wake(),
      onClosed: (reason: string) => this.#onClosed(reason),
    };
    const shared = { target, clock, plan, owner, counters: this.#counters };
    if (number < this.#subscriberCount) {
      const publishers = plan.sides === 'both' ? this.#publishers : [];
      this.#subscribers.push(new Subscriber(number, { ...shared, audit: this.#audit, publishers, originMs }));
    } else {
      this.#publishers.push(new Publisher(number - this.#subscriberCount, shared));
    }
  }

  /** Any unexpected disconnect ends the run, because the remaining clients would measure a different load. */
  #onClosed(reason: string): void {
    if (this.#phase === 'disconnecting') return;
    this.#counters.disconnects++;
    const { host, port } = this.#deps.target;
    if (this.#phase === 'connecting') {
      const ready = `${this.#ramp.readyCount} of ${this.#clients} clients were ready`;
      this.#ramp.fail(
        new BenchError(
          'UNAVAILABLE',
          `cannot connect to ${host}:${port}: ${reason} (${ready}). Is the broker running?`,
        ),
      );
      return;
    }
    this.#scheduler.stop();
    this.#wait.fail(`a connection was lost while ${this.#phase}: ${reason}`);
  }

  #tick(): void {
    const nowMs = this.#clock.now();
    const { window, rate } = this.#plan;
    const counters = this.#counters;
    if (
      window > 0 &&
      rate === 0 &&
      counters.sent > 0 &&
      nowMs - counters.lastReceivedMs > STALL_MS &&
      this.#phase !== 'draining'
    ) {
      counters.stalls++;
      counters.lastReceivedMs = nowMs;
      for (const publisher of this.#publishers) publisher.resetWindow();
      this.#scheduler.wake();
    }
    this.#pingIfRequired(nowMs);
    const inFlight = this.#plan.sides === 'both' ? this.#lost : this.#unacknowledged();
    this.#deps.onProgress({ phase: this.#phase, counters, inFlight, lost: this.#audit.missing });
  }

  /** The clients disable keep alive, but an MQTT 5 broker may impose one. */
  #pingIfRequired(nowMs: number): void {
    const clients = [...this.#publishers, ...this.#subscribers];
    const shortest = clients.reduce(
      (least, { connection }) => (connection.keepAlive > 0 ? Math.min(least, connection.keepAlive) : least),
      Number.POSITIVE_INFINITY,
    );
    if (nowMs - this.#pingedMs < (shortest * 1000) / 2) return;
    this.#pingedMs = nowMs;
    for (const { connection } of clients) connection.ping();
  }

  #unacknowledged(): number {
    return this.#publishers.reduce((sum, publisher) => sum + publisher.inFlight, 0);
  }

  /** Waits for outstanding messages. This also runs after an interrupt, so that sent messages are still checked. */
  async #drain(endedMs: number): Promise<void> {
    if (this.#plan.sides === 'subscribe') return;
    const since = () => this.#clock.now() - Math.max(endedMs, this.#counters.lastReceivedMs);
    while (!this.#isComplete() && since() < this.#plan.drainMs && this.#clock.now() - endedMs < DRAIN_MS_MAX) {
      if ((await this.#wait.pauseIgnoringStop(DRAIN_POLL_MS)) === 'failed') return;
    }
  }

  #isComplete(): boolean {
    if (this.#publishers.some(({ connection, inFlight }) => inFlight > 0 || connection.pendingBytes > 0)) return false;
    return this.#plan.sides === 'publish' || this.#audit.unique >= this.#expected;
  }

  #sample(): Sample {
    const { sent, received, acked } = this.#counters;
    return { atMs: this.#clock.now(), sent, received, acked, cpu: readCpuTime(this.#deps.brokerPids) };
  }

  #report(times: { from: Sample; to: Sample; drainedMs: number; residentBytes: number | undefined }): LoadReport {
    const { from, to, drainedMs, residentBytes } = times;
    const counters = this.#counters;
    const seconds = Math.max((to.atMs - from.atMs) / 1000, 1e-3);
    const connectSeconds = this.#ramp.tookMs / 1000;
    return {
      kind: 'load',
      plan: this.#plan,
      seconds,
      connectSeconds,
      connectsPerSecond: this.#clients / Math.max(connectSeconds, 1e-3),
      sentPerSecond: (to.sent - from.sent) / seconds,
      receivedPerSecond: (to.received - from.received) / seconds,
      ackedPerSecond: (to.acked - from.acked) / seconds,
      sent: counters.sent,
      acked: counters.acked,
      refused: counters.refused,
      received: counters.received,
      lost: this.#lost,
      duplicates: this.#audit.duplicates,
      // Members of a shared subscription receive messages concurrently, so their order is undefined.
      outOfOrder: this.#plan.topology === 'shared' ? 0 : this.#audit.outOfOrder,
      foreign: counters.foreign,
      stalls: counters.stalls,
      disconnects: counters.disconnects,
      errors: counters.errors,
      latencyUs: latencyReport(counters.latency),
      ackLatencyUs: latencyReport(counters.ackLatency),
      drainSeconds: (drainedMs - to.atMs) / 1000,
      cores: coresBetween(from.cpu, to.cpu, seconds),
      brokerResidentBytes: residentBytes,
      failure: this.#wait.failure,
    };
  }
}

function coresBetween(from: CpuTime, to: CpuTime, seconds: number): CoresReport {
  const client = to.client - from.client;
  const broker = to.broker === undefined || from.broker === undefined ? undefined : to.broker - from.broker;
  const machine = to.machine === undefined || from.machine === undefined ? undefined : to.machine - from.machine;
  const others = machine === undefined ? undefined : Math.max(0, machine - client - (broker ?? 0));
  return {
    client: client / seconds,
    broker: broker === undefined ? undefined : broker / seconds,
    brokers: to.brokers.map((used, at) => {
      const before = from.brokers[at];
      return used === undefined || before === undefined ? undefined : (used - before) / seconds;
    }),
    others: others === undefined ? undefined : others / seconds,
  };
}
