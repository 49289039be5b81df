// The idle scenario: opens connections, holds them without traffic, and measures their cost to the broker.

import { ConnectionRamp } from './connection-ramp.js';
import { Counters } from './counters.js';
import { type CpuTime, readCpuTime, readResidentBytes } from './cpu-usage.js';
import { BenchError } from './errors.js';
import { InterruptibleWait } from './interruptible-wait.js';
import type { RunDeps } from './load-run.js';
import { type ConnectionReceiver, MqttConnection } from './mqtt-connection.js';
import { type IdleReport, latencyReport } from './report.js';
import { checkIdlePlan, type IdlePlan } from './run-parameters.js';
import { Teardown } from './teardown.js';

const TICK_MS = 100;

export class IdleConnectionsRun {
  readonly #plan: IdlePlan;
  readonly #deps: RunDeps;
  readonly #connections: { readonly connection: MqttConnection; readonly clientId: string }[] = [];
  readonly #counters = new Counters();
  readonly #wait: InterruptibleWait;
  readonly #ramp: ConnectionRamp;
  #phase: 'connecting' | 'measuring' | 'disconnecting' = 'connecting';

  constructor(plan: IdlePlan, deps: RunDeps) {
    this.#plan = checkIdlePlan(plan);
    this.#deps = deps;
    this.#wait = new InterruptibleWait(deps.clock, deps.stopSignal);
    const { concurrency } = deps.target;
    this.#ramp = new ConnectionRamp(
      { count: plan.connections, concurrency, rate: plan.rate, open: (number) => this.#open(number) },
      deps.clock,
    );
  }

  /** Throws UNAVAILABLE if any client fails to connect. */
  async run(): Promise<IdleReport> {
    const { brokerPids } = this.#deps;
    const bytesBefore = readResidentBytes(brokerPids);
    const before = readCpuTime(brokerPids);
    const ticking = this.#wait.every(TICK_MS, () => this.#showProgress());
    try {
      await this.#wait.openOrStop(this.#ramp);
      const after = readCpuTime(brokerPids);
      this.#phase = 'measuring';
      await this.#wait.pause(this.#plan.holdMs);
      const bytesAfter = readResidentBytes(brokerPids);
      const stillOpen = this.#connections.filter(({ connection }) => connection.ready).length;
      this.#phase = 'disconnecting';
      await new Teardown(this.#connections, this.#deps).run([]);
      return this.#report({ before, after, bytesBefore, bytesAfter, stillOpen });
    } finally {
      ticking.cancel();
      this.#wait.release();
    }
  }

  #open(number: number): void {
    const { prefix, run, subscribe } = this.#plan;
    const receiver: ConnectionReceiver = {
      onReady: () => this.#ramp.onReady(number),
      onMessage: () => {
        this.#counters.foreign++;
      },
      onAcked: () => {},
      onChunkEnd: () => {},
      onDrain: () => {},
      onClosed: (reason) => this.#onClosed(reason),
    };
    const subscription =
      subscribe === 'nothing' ? undefined : { topicFilter: `${prefix}/${run}/idle/${number}`, qos: 0 as const };
    const clientId = `${prefix}-${run}-i${number}`;
    this.#connections.push({
      clientId,
      connection: new MqttConnection({ clientId, session: 'clean', subscription }, receiver, this.#deps),
    });
  }

  #onClosed(reason: string): void {
    if (this.#phase === 'disconnecting') return;
    this.#counters.disconnects++;
    if (this.#phase === 'measuring') {
      this.#wait.fail(`a connection was lost while it was idle: ${reason}`);
      return;
    }
    const { host, port } = this.#deps.target;
    const ready = `${this.#ramp.readyCount} of ${this.#plan.connections} were open`;
    this.#ramp.fail(
      new BenchError(
        'UNAVAILABLE',
        `cannot connect to ${host}:${port}: ${reason} (${ready}). Is the broker running, and is "ulimit -n" high enough on both sides?`,
      ),
    );
  }

  #showProgress(): void {
    const inFlight = this.#ramp.readyCount;
    this.#deps.onProgress({ phase: this.#phase, counters: this.#counters, inFlight, lost: this.#counters.disconnects });
  }

  #report(seen: {
    readonly before: CpuTime;
    readonly after: CpuTime;
    readonly bytesBefore: number | undefined;
    readonly bytesAfter: number | undefined;
    readonly stillOpen: number;
  }): IdleReport {
    const { before, after, bytesBefore, bytesAfter } = seen;
    const connected = this.#ramp.readyCount;
    const seconds = this.#ramp.tookMs / 1000;
    const grown = bytesBefore === undefined || bytesAfter === undefined ? undefined : bytesAfter - bytesBefore;
    return {
      kind: 'idle',
      plan: this.#plan,
      connected,
      connectSeconds: seconds,
      connectsPerSecond: connected / Math.max(seconds, 1e-3),
      handshakeUs: latencyReport(this.#ramp.handshakes),
      stillOpen: seen.stillOpen,
      disconnects: this.#counters.disconnects,
      clientCpuSeconds: after.client - before.client,
      brokerCpuSeconds:
        after.broker === undefined || before.broker === undefined ? undefined : after.broker - before.broker,
      brokerBytesPerConnection: grown === undefined ? undefined : grown / Math.max(connected, 1),
      failure: this.#wait.failure,
    };
  }
}
