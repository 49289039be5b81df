// The parameters of a run, with their defaults and validation. Flags and presets are resolved to a plan once.

import type { QoS } from '@robustmq/mqtt-broker/client';
import { RuntimeError } from '@robustmq/node-runtime';
import { PAYLOAD_HEADER_BYTES } from './payload.js';

export type Topology = 'pairwise' | 'fanout' | 'fanin' | 'shared';
export type Transport = 'tcp' | 'ws';

/** The address of the broker and the connection options. */
export interface Target {
  readonly host: string;
  readonly port: number;
  readonly transport: Transport;
  /** The WebSocket path. */
  readonly path: string;
  readonly version: 4 | 5;
  readonly username: string | undefined;
  readonly password: string | undefined;
  /** The maximum number of concurrent handshakes. */
  readonly concurrency: number;
}

/** Whether this process publishes, subscribes, or both. */
export type Sides = 'both' | 'publish' | 'subscribe';

export interface LoadPlan {
  readonly sides: Sides;
  readonly topology: Topology;
  readonly publishers: number;
  readonly subscribers: number;
  readonly qos: QoS;
  readonly payloadBytes: number;
  /** The maximum number of unacknowledged messages per publisher, at QoS 1 and 2. */
  readonly inflight: number;
  /**
   * The window of a closed loop: how many messages a publisher may have sent that some subscriber has not received yet.
   * 0 selects an open loop, in which a broker can appear fast by dropping messages.
   */
  readonly window: number;
  /** The maximum number of messages per socket write. */
  readonly batch: number;
  /** The total publish rate in messages per second; 0 is unlimited. */
  readonly rate: number;
  readonly durationMs: number;
  readonly warmupMs: number;
  /** The run stops waiting for outstanding messages if none arrives for this long. */
  readonly drainMs: number;
  /** The session type of the subscribers. */
  readonly session: 'clean' | 'persistent';
  readonly prefix: string;
  /** The run id, which distinguishes the messages of this run from others. */
  readonly run: number;
}

export interface IdlePlan {
  readonly connections: number;
  /** Connects per second; 0 is unlimited. */
  readonly rate: number;
  readonly holdMs: number;
  readonly subscribe: 'nothing' | 'one topic';
  readonly prefix: string;
  readonly run: number;
}

export const LOAD_DEFAULTS: LoadPlan = {
  sides: 'both',
  topology: 'pairwise',
  publishers: 10,
  subscribers: 10,
  qos: 0,
  payloadBytes: 64,
  inflight: 100,
  window: 200,
  batch: 32,
  rate: 0,
  durationMs: 3000,
  warmupMs: 1000,
  drainMs: 2000,
  session: 'clean',
  prefix: 'robust-bench',
  run: 0,
};

export const IDLE_DEFAULTS: IdlePlan = {
  connections: 5000,
  rate: 0,
  holdMs: 2000,
  subscribe: 'nothing',
  prefix: 'robust-bench',
  run: 0,
};

/** The limit on tracked publisher-subscriber pairs. Each takes 8 bytes, plus more if messages are missing. */
const STREAMS_MAX = 4_000_000;
const PACKET_IDS = 65_535;
const WRITE_BYTES_MAX = 1024 ** 3;
/** The maximum size of a write. A larger message is written alone. */
export const BATCH_BYTES = 64 * 1024;

/** Throws USAGE if the plan is invalid or needs too much memory. */
export function checkLoadPlan(plan: LoadPlan): LoadPlan {
  const { topology, publishers, subscribers } = plan;
  checkInteger('--publishers', publishers, { from: 1, to: 100_000 });
  checkInteger('--subscribers', subscribers, { from: 1, to: 100_000 });
  checkInteger('--payload-bytes', plan.payloadBytes, { from: PAYLOAD_HEADER_BYTES, to: 16 * 1024 * 1024 });
  checkInteger('--inflight', plan.inflight, { from: 1, to: PACKET_IDS });
  checkInteger('--window', plan.window, { from: 0, to: 1_000_000 });
  checkInteger('--batch', plan.batch, { from: 1, to: 10_000 });
  checkRange('--rate', plan.rate, { from: 0, to: 100_000_000 });
  checkRange('--duration', plan.durationMs / 1000, { from: 0.001, to: 30 * 86_400 });
  checkRange('--warmup', plan.warmupMs / 1000, { from: 0, to: 86_400 });
  if (topology === 'pairwise' && publishers !== subscribers && plan.sides === 'both') {
    usageError(`pairwise needs as many publishers as subscribers, not ${publishers} and ${subscribers}`);
  }
  if (publishers * subscribers > STREAMS_MAX && topology !== 'pairwise') {
    usageError(
      `${publishers} publishers times ${subscribers} subscribers exceed the limit of ${STREAMS_MAX} tracked streams`,
    );
  }
  if (publishers * Math.max(BATCH_BYTES, plan.payloadBytes) > WRITE_BYTES_MAX && plan.sides !== 'subscribe') {
    usageError(`${publishers} publishers of ${plan.payloadBytes} bytes need more than 1 GiB of buffers`);
  }
  return plan;
}

export function checkIdlePlan(plan: IdlePlan): IdlePlan {
  checkInteger('--connections', plan.connections, { from: 1, to: 1_000_000 });
  checkRange('--rate', plan.rate, { from: 0, to: 1_000_000 });
  checkRange('--hold', plan.holdMs / 1000, { from: 0, to: 30 * 86_400 });
  return plan;
}

/** Returns the number of subscribers that receive each message. */
export function deliveriesPerMessage({ topology, subscribers }: LoadPlan): number {
  return topology === 'pairwise' || topology === 'shared' ? 1 : subscribers;
}

export function topicNameOf(plan: LoadPlan, publisher: number): string {
  return plan.topology === 'pairwise' ? `${plan.prefix}/${plan.run}/${publisher}` : `${plan.prefix}/${plan.run}/all`;
}

export function topicFilterOf(plan: LoadPlan, subscriber: number): string {
  const topic = topicNameOf(plan, subscriber);
  return plan.topology === 'shared' ? `$share/robust-bench/${topic}` : topic;
}

function checkInteger(flag: string, value: number, range: { readonly from: number; readonly to: number }): void {
  checkRange(flag, value, range);
  if (!Number.isInteger(value)) usageError(`${flag} must be an integer, not ${value}`);
}

function checkRange(flag: string, value: number, { from, to }: { readonly from: number; readonly to: number }): void {
  if (!(value >= from && value <= to)) usageError(`${flag} must be between ${from} and ${to}, not ${value}`);
}

function usageError(why: string): never {
  throw new RuntimeError('USAGE', `${why}. See robust-bench mqtt --help`);
}
