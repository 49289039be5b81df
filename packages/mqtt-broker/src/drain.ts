// How a broker gives its clients to the others that serve beside it: evenly, so that these are not overrun.

import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import { pause } from '@robustmq/stdx/pause';
import { isBridge } from './access/bridge-names.js';
import type { Connection } from './connection/connection.js';
import { ReasonCode } from './protocol/reason-codes.js';

export interface SendAwayOptions {
  /** Milliseconds over which they go. A hundred a second go at least, so that a few do not take as long as many. */
  readonly overMs: number;
  /**
   * The server that clients of MQTT 5 are sent to: `broker-2:1883`, or several with blanks between them, which are told
   * in another order to each client. Default: they know others.
   */
  readonly serverReference?: string | undefined;
}

export interface DrainOptions extends SendAwayOptions {
  /** Milliseconds in which clients still come, because load balancers have not noticed yet. */
  readonly delayMs: number;
}

/** Whether clients find another broker. `unheard`: there are others that take them, and none is heard just now. */
export type OthersTake = 'yes' | 'unheard' | 'no';

interface EmptiedBroker {
  readonly clock: Clock;
  readonly connections: Iterable<Connection> & { readonly size: number };
  readonly othersTake: () => OthersTake;
  readonly closeListeners: () => void;
}

const PER_SECOND_MIN = 100;
const STEP_MS = 50;
/**
 * Steps in a row, 2.5 seconds, in which this broker waits for others that are not heard. Steps count, and not the time:
 * after a standstill of this process the others are not heard at first, however long it took.
 */
const UNHEARD_STEPS_MAX = 50;
assert(PER_SECOND_MIN * STEP_MS >= 1000, 'in each step at least one client goes');

/** The next step: clients go, none goes for now, or all have gone. */
type Step = 'go' | 'wait' | 'end';

/** Says in each step what to do next. To be called once in each. */
function stepsWhile(othersTake: () => OthersTake): () => Step {
  let unheard = 0;
  return () => {
    const others = othersTake();
    unheard = others === 'unheard' ? unheard + 1 : 0;
    if (others === 'yes') return 'go';
    return others === 'unheard' && unheard <= UNHEARD_STEPS_MAX ? 'wait' : 'end';
  };
}

/** Resolves when no client is left, when no other broker takes them, or when the signal aborts. */
export async function emptyBroker(
  broker: EmptiedBroker,
  { delayMs, ...options }: DrainOptions,
  signal: AbortSignal,
): Promise<void> {
  const { clock, connections, othersTake, closeListeners } = broker;
  const untilMs = clock.now() + delayMs;
  const look = stepsWhile(othersTake);
  const next = () => (connections.size === 0 || signal.aborted ? 'end' : look());
  while (clock.now() < untilMs && next() !== 'end') await pause(clock, STEP_MS, signal);
  if (signal.aborted) return;
  closeListeners();
  const reference = inTurn(options.serverReference);
  const leave = (connection: Connection) => send(connection, reference(), ReasonCode.serverShuttingDown);
  await evenly([...connections], { clock, overMs: options.overMs, next }, leave);
  while (next() !== 'end') await pause(clock, STEP_MS, signal); // the last bytes are on their way
}

/**
 * Sends away this many clients, or all there are, as long as other brokers take them. Resolves when they have been
 * told. Bridges stay: a bridge connects to the broker of its own node only.
 */
export async function sendSomeAway(
  { clock, connections, othersTake }: Omit<EmptiedBroker, 'closeListeners'>,
  { count, overMs, serverReference }: SendAwayOptions & { readonly count: number },
): Promise<void> {
  const chosen = [...connections]
    .filter(({ phase, clientId }) => phase === 'attached' && !isBridge(clientId))
    .slice(0, count);
  const reference = inTurn(serverReference);
  const leave = (connection: Connection) =>
    send(connection, reference(), ReasonCode.useAnotherServer, 'other nodes have fewer clients');
  await evenly(chosen, { clock, overMs, next: stepsWhile(othersTake) }, leave);
}

/** Clients take the first server that they are told, so each of several is the first in its turn. */
function inTurn(serverReference: string | undefined): () => string | undefined {
  const servers = serverReference?.split(' ').filter(Boolean) ?? [];
  if (servers.length < 2) return () => serverReference;
  let turn = 0;
  return () => {
    const first = turn++ % servers.length;
    return [...servers.slice(first), ...servers.slice(0, first)].join(' ');
  };
}

function send(connection: Connection, serverReference: string | undefined, otherwise: ReasonCode, text?: string): void {
  if (serverReference !== undefined && connection.phase === 'attached')
    connection.redirect({ kind: 'now', serverReference });
  else connection.disconnect(otherwise, text);
}

interface Pace {
  readonly clock: Clock;
  readonly overMs: number;
  readonly next: () => Step;
}

async function evenly<Item>(items: readonly Item[], { clock, overMs, next }: Pace, visit: (item: Item) => void) {
  const tookMs = Math.min(overMs, (items.length * 1000) / PER_SECOND_MIN);
  let beganMs = clock.now();
  let visited = 0;
  for (let step = next(); visited < items.length && step !== 'end'; step = next()) {
    const nowMs = clock.now();
    if (step === 'go') {
      const part = (nowMs - beganMs + STEP_MS) / tookMs;
      const due = part < 1 ? Math.ceil(items.length * part) : items.length; // all at once where there is no time
      for (const item of items.slice(visited, due)) visit(item);
      visited = due;
    }
    if (visited < items.length) await pause(clock, STEP_MS);
    if (step === 'wait') beganMs += clock.now() - nowMs; // who could not go meanwhile does not go all at once
  }
}
