// GET, POST and DELETE /traces, and GET /trace. A trace runs on all nodes, because a client may connect to any of them.

import { randomBytes } from 'node:crypto';
import type { Clock } from '@robustmq/stdx/clock';
import * as z from 'zod';
import { BeginTrace, Done, EndTraceQuery, Trace, TraceEntries, TraceQuery, Traces } from '../../api-schemas/index.js';
import { traceStarted } from '../../operations/audit-messages.js';
import { OperationError } from '../../operations/operation-error.js';
import type { ClusterQueries } from '../../peer-queries/peer-query-fan-out.js';
import { type ApiRoute, route } from './legacy-route.js';

/** The maximum entries per node in one response. */
const ENTRIES_MAX = 1_000;

export function traceRoutes(cluster: ClusterQueries, clock: Clock): ApiRoute[] {
  return [
    route({
      method: 'GET',
      path: '/traces',
      role: 'operate',
      about: 'Lists traces',
      input: z.strictObject({}),
      output: Traces,
      answer: async () => {
        const { answers, missing } = await cluster.query('traces', {});
        const byId = new Map(answers.flatMap(({ traces }) => traces).map((trace) => [trace.id, trace]));
        return { items: [...byId.values()], missing: [...missing] };
      },
    }),
    route({
      method: 'POST',
      path: '/traces',
      role: 'operate',
      about: 'Starts a trace',
      input: BeginTrace,
      output: Trace,
      changes: traceStarted,
      answer: async ({ minutes, ...options }) => {
        const trace = { ...options, id: randomBytes(6).toString('hex') };
        const forMs = minutes * 60_000;
        const { answers } = await cluster.query('begin trace', { ...trace, forMs });
        if (answers.length === 0)
          throw new OperationError('UNAVAILABLE', 'No node is serving clients.', { retryAfterSeconds: 2 });
        if (answers.some(({ state }) => state === 'full')) {
          await cluster.query('end trace', { id: trace.id });
          throw new OperationError('TOO_MANY_REQUESTS', 'The maximum number of traces is running.', {
            hint: 'Stop a trace first.',
          });
        }
        return { ...trace, untilMs: clock.wallTime() + forMs };
      },
    }),
    route({
      method: 'DELETE',
      path: '/traces',
      role: 'operate',
      about: 'Stops a trace',
      input: EndTraceQuery,
      output: Done,
      answer: async ({ id }) => {
        await cluster.query('end trace', { id });
        return { say: 'The trace is stopped.' };
      },
    }),
    route({
      method: 'GET',
      path: '/trace',
      role: 'operate',
      about: 'Lists the packets of a trace',
      input: TraceQuery,
      output: TraceEntries,
      answer: async ({ id, after }) => {
        const written = after.matchAll(/(\d+):(\d+)/g);
        const cursors = new Map(Array.from(written, ([, node, number]) => [Number(node), Number(number)]));
        const { items, missing } = await readTrace(cluster, id, cursors);
        return { items, next: Array.from(cursors, (cursor) => cursor.join(':')).join(','), missing: [...missing] };
      },
    }),
  ];
}

/** Reads new entries. `cursors` has the number of the last entry read from each node, and this call advances it. */
export async function readTrace(
  cluster: ClusterQueries,
  id: string,
  cursors: Map<number, number>,
): Promise<Pick<TraceEntries, 'items' | 'missing'>> {
  const { answers, missing } = await cluster.query('trace', (node) => ({
    id,
    limit: ENTRIES_MAX,
    behind: cursors.get(node) ?? 0,
  }));
  for (const { node, entries } of answers) cursors.set(node, entries.at(-1)?.number ?? cursors.get(node) ?? 0);
  const items = answers.flatMap(({ node, entries }) =>
    entries.map(({ number, ...entry }) => ({ ...entry, node, id: `${node}-${number}` })),
  );
  return { items: items.sort((one, other) => one.atMs - other.atMs), missing: [...missing] };
}
