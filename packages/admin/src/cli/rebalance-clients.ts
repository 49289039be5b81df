// Distributes clients evenly across the brokers of a cluster.
//
// A server cannot choose where a client reconnects. Most clients take the next address on their list, so one node may
// receive all disconnected clients. That node's excess clients are then disconnected in another round. Rounds continue
// until the distribution is even or stops improving.

import { EXIT_CODES, type ExitCode } from '@robustmq/node-runtime';
import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import { plural } from '@robustmq/stdx/internal/wording';
import { pause } from '@robustmq/stdx/pause';
import { aboveAverage, type BrokerClients, clientsOf } from '../operations/client-balance.js';

export interface ClientBalanceDeps {
  readonly clock: Clock;
  /** The period over which a broker disconnects many clients. A few clients take less time (drain.ts). */
  readonly durationMs: number;
  readonly ask: () => Promise<readonly BrokerClients[]>;
  /** Makes the nodes disconnect their excess clients. */
  readonly send: (counts: ReadonlyMap<number, number>) => Promise<void>;
  readonly print: (line: string) => void;
}

/** The time allowed per disconnected client. */
const SENT_MS = 10;
/** How long to wait for disconnected clients to reconnect. Most need one second. */
const RECONNECT_MS_MAX = 3_000;
const POLL_INTERVAL_MS = 250;

/** Prints each round and the final distribution. The exit code is 0 only if that is even. */
export async function balanceClients(deps: ClientBalanceDeps): Promise<ExitCode> {
  const { ask, send, print } = deps;
  let brokers = await ask();
  let above = aboveAverage(brokers);
  if (above.size === 0) {
    print('clients are already balanced');
    return EXIT_CODES.ok;
  }
  let isBalanced = false;
  for (let round = 0; round < brokers.length && !isBalanced; round++) {
    await send(above);
    for (const [node, count] of above) print(`node ${node} moves ${plural(count, 'client')} to its peers`);
    const sent = above;
    brokers = await awaitReconnects(deps, { clients: clientsOf(brokers), sent: countOf(sent) });
    above = aboveAverage(brokers);
    if (above.size === 0) isBalanced = true;
    else if ([...sent].every(([node, count]) => (above.get(node) ?? 0) >= count)) break; // all clients returned
  }
  print(`clients now: ${brokers.map(({ node, clients }) => `node ${node} ${clients}`).join(', ')}`);
  if (isBalanced) return EXIT_CODES.ok;
  print('clients choose their node when they reconnect. Check that they have the addresses of all nodes');
  return EXIT_CODES.runtime;
}

/** Resolves when as many clients are connected as before, or the count stops rising. */
async function awaitReconnects(
  { clock, durationMs, ask }: ClientBalanceDeps,
  { clients, sent }: { readonly clients: number; readonly sent: number },
): Promise<readonly BrokerClients[]> {
  assert(sent > 0, 'reconnects are awaited only after clients were disconnected');
  await pause(clock, Math.min(durationMs, sent * SENT_MS) + POLL_INTERVAL_MS);
  let most = 0;
  for (let untilMs = clock.now() + RECONNECT_MS_MAX; ; ) {
    const brokers = await ask();
    const now = clientsOf(brokers);
    if (now > most) untilMs = clock.now() + RECONNECT_MS_MAX;
    most = Math.max(most, now);
    if (now >= clients || clock.now() >= untilMs) return brokers;
    await pause(clock, POLL_INTERVAL_MS);
  }
}

const countOf = (above: ReadonlyMap<number, number>): number => [...above.values()].reduce((sum, one) => sum + one, 0);
