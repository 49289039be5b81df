// Measures a message workload warm and paired. A shared machine's speed drifts within seconds, so all contenders run
// at the same time, and take turns in short windows.

import type { Broker } from './brokers.js';
import {
  type Clients,
  type LoadGenerator,
  type Measurement,
  summarize,
  type Target,
  type Window,
} from './load-generator.js';
import { CLIENT_CORE, moveToCore, SERVER_CORE } from './processes.js';
import type { Samples } from './samples.js';
import { attempt, interleave } from './section.js';
import { WORKLOADS, type WorkloadName } from './workloads.js';

const WINDOW_SECONDS = 0.15;
/** The windows of a server's first second or so of load. Native code has no further warm-up. */
const FIRST_WINDOWS = 6;

export interface Contender {
  readonly name: string;
  readonly isNative: boolean;
  /** The windows go to these in turn, so that the role of a node in its cluster does not decide the result. */
  readonly targets: readonly Target[];
  readonly skipsDrain?: boolean;
}

export interface PairedOptions {
  readonly quick: boolean;
  readonly windowSeconds?: number;
  /** Warms every contender, even a native one, with at least this many messages, instead of the workload's seconds. */
  readonly warmupMessages?: number;
  readonly afterWarmup?: () => void;
  readonly beforeDrain?: () => void;
}

export interface PairedResult {
  readonly first: Measurement;
  readonly warm: Measurement;
}

export const contenderOf = ({ kind, port, process }: Broker): Contender => ({
  name: kind.name,
  isNative: kind.isNative ?? false,
  skipsDrain: kind.skipsDrain ?? false,
  targets: [{ port, pids: [process.pid] }],
});

/**
 * Runs `work` with only this contender on the server core. A waiting server has timers and deferred work, which would
 * slow its rivals.
 */
export async function onServerCore<T>({ targets }: Contender, work: () => Promise<T>): Promise<T> {
  const pids = targets[0]?.pids ?? [];
  moveToCore(SERVER_CORE, pids);
  try {
    return await work();
  } finally {
    moveToCore(CLIENT_CORE, pids);
  }
}

/** Returns the results of one round. A contender that fails is reported, and has no result. */
export async function measurePaired<T extends Contender>(
  generator: LoadGenerator,
  name: WorkloadName,
  contenders: readonly T[],
  { quick, windowSeconds = WINDOW_SECONDS, warmupMessages, afterWarmup, beforeDrain }: PairedOptions,
): Promise<Map<T, PairedResult>> {
  const { flags, warmupSeconds, windows } = WORKLOADS[name];
  const clients = new Map<T, Clients[]>();
  for (const contender of contenders) {
    moveToCore(CLIENT_CORE, contender.targets[0]?.pids ?? []);
    // Topics of their own keep the messages away from the sessions of other workloads.
    const connect = (target: Target, i: number) => generator.connect(`--prefix ${name}-${i} ${flags}`, target);
    clients.set(contender, contender.targets.map(connect));
  }
  const remove = (contender: T): void => {
    for (const one of clients.get(contender) ?? []) one.kill();
    clients.delete(contender);
  };
  const takeTurn = async (contender: T, turn: number): Promise<Window | undefined> => {
    const own = clients.get(contender)?.[turn % contender.targets.length];
    if (own === undefined) return undefined;
    const publish = () => onServerCore(contender, () => own.publish(windowSeconds));
    const window = await attempt(`${contender.name}, ${name}`, publish);
    if (window === undefined) remove(contender);
    return window;
  };
  const takeTurns = async (group: readonly T[], turns: number): Promise<Map<T, Window[]>> => {
    const results = new Map(group.map((contender): [T, Window[]] => [contender, []]));
    for (const [contender, turn] of interleave(group, turns)) {
      const window = await takeTurn(contender, turn);
      if (window !== undefined) results.get(contender)?.push(window);
    }
    return results;
  };

  const first = await takeTurns(contenders, quick ? 1 : FIRST_WINDOWS);
  if (warmupMessages === undefined) {
    // Each process compiles the code for itself, and they share one core.
    const processes = Math.max(...contenders.map(({ targets }) => targets[0]?.pids.length ?? 0));
    const compiling = contenders.filter(({ isNative }) => !isNative);
    await takeTurns(compiling, quick ? 0 : Math.ceil((warmupSeconds * processes) / windowSeconds) - FIRST_WINDOWS);
  } else {
    await publishEqually(contenders, warmupMessages, takeTurn);
  }
  afterWarmup?.();
  const warm = await takeTurns(contenders, quick ? 2 : windows);
  beforeDrain?.();

  const results = new Map<T, PairedResult>();
  for (const [contender, own] of clients) {
    await attempt(`${contender.name}, ${name}`, async () => {
      if (!contender.skipsDrain) await onServerCore(contender, () => Promise.all(own.map((one) => one.drain())));
      results.set(contender, {
        first: summarize(first.get(contender) ?? []),
        warm: summarize(warm.get(contender) ?? []),
      });
    });
    remove(contender);
  }
  return results;
}

/**
 * Publishes until each contender has had `messages`, or has failed. The one with the fewest goes next, so that all finish
 * together, and none is idle for long before it is measured.
 */
async function publishEqually<T>(
  contenders: readonly T[],
  messages: number,
  takeTurn: (contender: T, turn: number) => Promise<Window | undefined>,
): Promise<void> {
  const waiting = contenders.map((contender) => ({ contender, turns: 0, published: 0 }));
  for (let next = waiting.shift(); next !== undefined; next = waiting.shift()) {
    const window = await takeTurn(next.contender, next.turns++);
    next.published += window?.operations ?? 0;
    if (window !== undefined && next.published < messages) waiting.push(next);
    waiting.sort((a, b) => a.published - b.published);
  }
}

/** Records each figure for which `samples` has the row `WORKLOAD FIGURE`. */
export function recordPaired(
  samples: Samples<string>,
  name: WorkloadName,
  results: ReadonlyMap<Contender, PairedResult>,
  round: number,
): void {
  for (const [contender, { first, warm }] of results) {
    const figures = { rate: warm.perSecond, cpu: warm.cpuUs, p50: warm.p50Us, first: first.perSecond };
    for (const [figure, value] of Object.entries(figures))
      if (samples.has(`${name} ${figure}`)) samples.recorder(contender.name, round)(`${name} ${figure}`, value);
  }
}
