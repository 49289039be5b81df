// A trace runs on all nodes, because a client may connect to any of them.

import { randomBytes } from 'node:crypto';
import * as z from 'zod';
import { PAGE, topicFilter, toTimestamp, toUnreachableNodes } from '../api-schemas/common-fields.js';
import { Result, Trace, type TraceEntry, TraceEntryList, TraceList } from '../api-schemas/index.js';
import { type PeerQueryFanOut, unsearchedNodes, withoutStandbys } from '../peer-queries/peer-query-fan-out.js';
import { describeMissing } from '../peer-queries/status-descriptions.js';
import { Download, defineOperation } from './operation.js';
import { conflict, noBrokerAnswered, notFound, OperationError, requireItem } from './operation-error.js';
import { decodePositions, encodePositions, pageOf } from './paging.js';
import { fromPeerPayload } from './payloads.js';
import { TRACE_DIRECTIONS } from './peer-names.js';

/** The outcomes in an entry such as "for pump (got), valve (away)", by the name that nodes exchange. */
const OUTCOME_NAMES: ReadonlyMap<string, string> = new Map([
  ['got', 'delivered'],
  ['behind', 'queued'],
  ['away', 'queued: offline'],
  ['not kept', 'dropped: offline'],
  ['slow', 'dropped: slow'],
  ['queue full', 'dropped: queue full'],
  ['too large', 'dropped: too large'],
  ['no local', 'dropped: No Local'],
  ['revoked', 'dropped: not authorized'],
  ['nobody', 'dropped: no member connected'],
]);

const renameOutcomes = (message: string): string =>
  message.replace(/(?<= \()[\w: ]+(?=\)(?:, |$))/gs, (name) => OUTCOME_NAMES.get(name) ?? name);

const traceId = z.string().describe('The `id` of the trace.');

export const listTraces = defineOperation({
  summary: 'Lists the running packet traces',
  method: 'GET',
  path: '/traces',
  role: 'operate',
  needs: 'cluster',
  input: z.strictObject(PAGE),
  output: TraceList,
  run: async (page, { cluster }) => {
    const { traces, missing } = await runningTraces(cluster);
    return {
      ...pageOf(traces, page, ({ expiresAt, id }) => expiresAt + id),
      unreachableNodes: toUnreachableNodes(missing),
    };
  },
});

const getTrace = defineOperation({
  summary: 'Returns a running packet trace',
  method: 'GET',
  path: '/traces/{traceId}',
  role: 'operate',
  needs: 'cluster',
  input: z.strictObject({ traceId }),
  output: Trace,
  run: async ({ traceId: id }, { cluster }) => {
    const { trace, unsearched } = await findRunning(id, cluster);
    return requireItem(trace, `running trace ${id}`, unsearched);
  },
});

export const startTrace = defineOperation({
  summary: 'Starts a packet trace, possibly before its client connects',
  method: 'POST',
  path: '/traces',
  status: 201,
  role: 'operate',
  needs: 'cluster',
  input: z
    .strictObject({
      name: z
        .string()
        .regex(/^\w[\w-]{0,63}$/, 'must be up to 64 letters, digits, - and _')
        .optional()
        .describe('Becomes the `id`, which is random by default.'),
      type: Trace.shape.type,
      value: z.string().min(1).max(65_535).describe('A client id, a user name, an address, or a topic filter.'),
      durationSeconds: z.number().min(1).max(3600).default(3600),
      includePayloads: z.boolean().default(false).describe('Also records the first 1 KiB of each payload.'),
    })
    .refine(({ type, value }) => type !== 'topic' || topicFilter.safeParse(value).success, {
      path: ['value'],
      error: 'invalid topic filter: + must occupy an entire level, and # must be the last level',
    }),
  output: Trace,
  run: async ({ name, type, value, durationSeconds, includePayloads }, { cluster, clock }) => {
    if (name !== undefined && (await exists(name, cluster)))
      throw conflict(`The trace ${name} exists.`, 'Delete it, or choose another name.');
    const id = name ?? randomBytes(6).toString('hex');
    const forMs = durationSeconds * 1000;
    const { answers, missing } = await cluster.query('begin trace', {
      id,
      of: type,
      value,
      payloads: includePayloads,
      forMs,
    });
    if (answers.length === 0) throw noBrokerAnswered(missing);
    if (answers.some(({ state }) => state === 'full')) {
      await cluster.query('end trace', { id });
      throw new OperationError('TOO_MANY_REQUESTS', 'The maximum number of traces is running.', {
        hint: 'Stop a trace first.',
      });
    }
    return { id, type, value, includePayloads, durationSeconds, expiresAt: toTimestamp(clock.wallTime() + forMs) };
  },
  audit: ({ type, value }) => `started a trace of the ${type} ${value}`,
});

export const stopTrace = defineOperation({
  summary: 'Stops a packet trace. Its entries remain readable',
  method: 'PUT',
  path: '/traces/{traceId}/stop',
  role: 'operate',
  needs: 'cluster',
  input: z.strictObject({ traceId }),
  output: Result.extend({ trace: Trace }),
  run: async ({ traceId: id }, { cluster }) => {
    const { trace: found, unsearched } = await findRunning(id, cluster);
    if (found === undefined && unsearched.length === 0)
      throw notFound(`The trace ${JSON.stringify(id)} is not running.`);
    const trace = requireItem(found, `running trace ${id}`, unsearched);
    const { missing } = await cluster.query('end trace', { id });
    return { message: `The trace is stopped.${describeMissing(withoutStandbys(missing))}`, trace };
  },
  audit: (_, { trace }) => `stopped the trace of the ${trace.type} ${trace.value}`,
});

const deleteTrace = defineOperation({
  summary: 'Stops a packet trace, and deletes its entries',
  method: 'DELETE',
  path: '/traces/{traceId}',
  role: 'operate',
  needs: 'cluster',
  input: z.strictObject({ traceId }),
  preview: async ({ traceId: id }, { cluster }) => {
    await requireTrace(id, cluster);
    return { message: `The trace ${id} would be deleted, with its entries.`, wouldDelete: { traces: 1 } };
  },
  run: async ({ traceId: id }, { cluster }) => {
    await requireTrace(id, cluster);
    const { missing } = await cluster.query('end trace', { id, deletes: true });
    return { message: `The trace is deleted.${describeMissing(missing)}` };
  },
  audit: ({ traceId: id }) => `deleted the trace ${id}`,
});

export const listTraceEntries = defineOperation({
  summary: 'Lists the packets of a trace',
  method: 'GET',
  path: '/traces/{traceId}/log',
  role: 'operate',
  needs: 'cluster',
  input: z.strictObject({ traceId, ...PAGE }),
  output: TraceEntryList,
  run: async ({ traceId: id, limit, cursor }, { cluster }) => {
    const positions = decodePositions(cursor);
    const { answers, missing } = await cluster.query('trace', (node) => ({
      id,
      limit,
      behind: positions.get(node) ?? 0,
    }));
    const items: TraceEntry[] = [];
    for (const { node } of answers) positions.set(node, positions.get(node) ?? 0);
    // Merge by time, but in order for each node, so that its position skips no entry.
    const queues = answers.map(({ node, entries }) => ({ node, entries: entries.toReversed() }));
    const nextMs = ({ entries }: (typeof queues)[number]) => entries.at(-1)?.atMs ?? Number.MAX_SAFE_INTEGER;
    while (items.length < limit) {
      const [first] = queues.toSorted((one, other) => nextMs(one) - nextMs(other));
      const entry = first?.entries.pop();
      if (first === undefined || entry === undefined) break;
      positions.set(first.node, entry.number);
      items.push({
        id: `${first.node}-${entry.number}`,
        time: toTimestamp(entry.atMs),
        nodeId: first.node,
        direction: TRACE_DIRECTIONS.toApi[entry.way],
        clientId: entry.client,
        message: entry.way === 'broker' ? renameOutcomes(entry.say) : entry.say,
        topic: entry.topic,
        payload: entry.payload && fromPeerPayload(entry.payload),
      });
    }
    return { items, nextCursor: encodePositions(positions), unreachableNodes: toUnreachableNodes(missing) };
  },
});

/** Ends the download of a trace that keeps growing. */
const DOWNLOAD_PAGES_MAX = 200;

const downloadTrace = defineOperation({
  summary: 'Downloads the entries of a trace as JSON Lines',
  method: 'GET',
  path: '/traces/{traceId}/download',
  role: 'operate',
  needs: 'cluster',
  input: z.strictObject({ traceId }),
  output: Download,
  run: async ({ traceId: id }, context) => {
    const read = (cursor?: string) => listTraceEntries.run({ traceId: id, limit: 1000, cursor }, context);
    await requireTrace(id, context.cluster);
    let page = await read();
    async function* lines() {
      for (let left = DOWNLOAD_PAGES_MAX; left > 0 && page.items.length > 0; left--) {
        yield Buffer.from(page.items.map((entry) => `${JSON.stringify(entry)}\n`).join(''));
        page = await read(page.nextCursor);
      }
      const { unreachableNodes } = page;
      if (unreachableNodes.length > 0) yield Buffer.from(`${JSON.stringify({ unreachableNodes })}\n`);
    }
    return { filename: `trace-${id}.jsonl`, content: lines() };
  },
});

export const traceOperations = {
  listTraces,
  getTrace,
  startTrace,
  stopTrace,
  deleteTrace,
  listTraceEntries,
  downloadTrace,
};

/** A stopped trace exists for as long as a node has its entries. */
async function exists(id: string, cluster: PeerQueryFanOut): Promise<boolean> {
  if ((await findRunning(id, cluster)).trace) return true;
  return (await cluster.query('trace', { id, limit: 1, behind: 0 })).answers.some(({ entries }) => entries.length > 0);
}

/** Errors: NOT_FOUND, UNAVAILABLE. */
async function requireTrace(id: string, cluster: PeerQueryFanOut): Promise<void> {
  if (!(await exists(id, cluster))) requireItem(undefined, `trace ${id}`, (await runningTraces(cluster)).unsearched);
}

async function findRunning(id: string, cluster: PeerQueryFanOut) {
  const { traces, unsearched } = await runningTraces(cluster);
  return { trace: traces.find((one) => one.id === id), unsearched };
}

async function runningTraces(cluster: PeerQueryFanOut) {
  const { answers, missing } = await cluster.query('traces', {});
  const byId = new Map(answers.flatMap(({ traces }) => traces).map((trace) => [trace.id, trace]));
  const traces = Array.from(
    byId.values(),
    ({ id, of, value, payloads, forMs, untilMs }): Trace => ({
      id,
      type: of,
      value,
      includePayloads: payloads,
      durationSeconds: forMs && forMs / 1000,
      expiresAt: toTimestamp(untilMs),
    }),
  );
  return { traces, missing, unsearched: toUnreachableNodes(unsearchedNodes({ answers, missing })) };
}
