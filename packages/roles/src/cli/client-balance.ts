// Gives each broker of a cluster its part of the clients.
//
// A server cannot choose where a client connects next: most take the next address of their list, so that one node gets
// all who were sent away. What a node has then above its part is sent on, until each has its part or no round helps.

import type { BrokerSummary } from '@robustmq/node-runtime/rpc-nodes';
import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import { pause } from '@robustmq/stdx/pause';

export type BrokerClients = Pick<BrokerSummary, 'state' | 'clients'> & { readonly node: number };

export interface ClientBalanceDeps {
  readonly clock: Clock;
  /** Milliseconds over which a broker sends many clients away; few go sooner (drain.ts). */
  readonly overMs: number;
  readonly ask: () => Promise<readonly BrokerClients[]>;
  /** Has nodes send away clients: the number by node. */
  readonly send: (counts: ReadonlyMap<number, number>) => Promise<void>;
  readonly print: (line: string) => void;
}

/** Milliseconds for each client that is sent away. */
const SENT_MS = 10;
/** Time after which clients that were sent away are back: most need a second. */
const RETURN_MS_MAX = 3_000;
const LOOK_MS = 250;

/** How many clients each node has above its part. */
export function aboveAverage(brokers: readonly BrokerClients[]): Map<number, number> {
  const serving = brokers.filter(({ state }) => state === 'serves');
  const part = Math.ceil(sumOf(serving) / serving.length);
  return new Map(serving.flatMap(({ node, clients }) => (clients > part ? [[node, clients - part]] : [])));
}

/** Prints what is done, and how it came out. */
export async function balanceClients(deps: ClientBalanceDeps): Promise<void> {
  const { ask, send, print } = deps;
  let brokers = await ask();
  let above = aboveAverage(brokers);
  if (above.size === 0) {
    print('no node has more clients than the others');
    return;
  }
  let outcome: 'even' | 'uneven' = 'uneven';
  for (let round = 0; round < brokers.length && outcome === 'uneven'; round++) {
    await send(above);
    for (const [node, count] of above)
      print(`node ${node} sends ${count} client${count === 1 ? '' : 's'} to the others`);
    const sent = above;
    brokers = await comeBack(deps, { clients: sumOf(brokers), sent: countOf(sent) });
    above = aboveAverage(brokers);
    if (above.size === 0) outcome = 'even';
    else if ([...sent].every(([node, count]) => (above.get(node) ?? 0) >= count)) break; // all came back
  }
  print(`clients now: ${brokers.map(({ node, clients }) => `node ${node} ${clients}`).join(', ')}`);
  if (outcome === 'uneven') print('clients choose the node themselves. Do they all know the addresses of all nodes?');
}

/** Resolves when as many clients are connected as before, or no more come. */
async function comeBack(
  { clock, overMs, ask }: ClientBalanceDeps,
  { clients, sent }: { readonly clients: number; readonly sent: number },
): Promise<readonly BrokerClients[]> {
  assert(sent > 0, 'who comes back was sent away');
  await pause(clock, Math.min(overMs, sent * SENT_MS) + LOOK_MS);
  let most = 0;
  for (let untilMs = clock.now() + RETURN_MS_MAX; ; ) {
    const brokers = await ask();
    const now = sumOf(brokers);
    if (now > most) untilMs = clock.now() + RETURN_MS_MAX;
    most = Math.max(most, now);
    if (now >= clients || clock.now() >= untilMs) return brokers;
    await pause(clock, LOOK_MS);
  }
}

const sumOf = (brokers: readonly BrokerClients[]): number => brokers.reduce((sum, { clients }) => sum + clients, 0);
const countOf = (above: ReadonlyMap<number, number>): number => [...above.values()].reduce((sum, one) => sum + one, 0);
