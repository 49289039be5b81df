import * as v1 from '../../api-schemas/index.js';
import type * as v2 from '../../api-schemas/v2/index.js';
import { asOperationError } from '../../operations/operation-error.js';
import { TRACE_DIRECTIONS } from '../../operations/peer-names.js';
import {
  listTraceEntries,
  listTraces,
  OUTCOME_NAMES,
  renameOutcomes,
  startTrace,
  stopTrace,
} from '../../operations/traces.js';
import { toCursor, toMissing, toV1Page, toV1Payload, v1Route } from './adapter.js';

const OUTCOMES = new Map(Array.from(OUTCOME_NAMES, ([v1Name, name]) => [name, v1Name]));

const toV1Trace = ({ id, type, value, includePayloads, durationSeconds, expiresAt }: v2.Trace): v1.Trace => ({
  id,
  of: type,
  value,
  payloads: includePayloads,
  forMs: durationSeconds && durationSeconds * 1000,
  untilMs: Date.parse(expiresAt),
});

export const toV1TraceEntry = (entry: v2.TraceEntry): v1.TraceEntry => ({
  id: entry.id,
  atMs: Date.parse(entry.time),
  node: entry.nodeId,
  way: TRACE_DIRECTIONS.toPeer[entry.direction],
  client: entry.clientId,
  say: entry.direction === 'internal' ? renameOutcomes(entry.message, OUTCOMES) : entry.message,
  topic: entry.topic,
  payload: entry.payload && toV1Payload(entry.payload),
});

export const traceRoutes = [
  v1Route('GET /traces', listTraces, {
    output: v1.Traces,
    handle: async (_, run) => {
      const { items, unreachableNodes } = await run({});
      return { items: items.map(toV1Trace), missing: toMissing(unreachableNodes) };
    },
  }),
  v1Route('POST /traces', startTrace, {
    input: v1.BeginTrace,
    output: v1.Trace,
    handle: async ({ of, value, minutes, payloads }, run) =>
      toV1Trace(await run({ type: of, value, durationSeconds: 60 * minutes, includePayloads: payloads })),
  }),
  v1Route('DELETE /traces', stopTrace, {
    input: v1.EndTraceQuery,
    output: v1.Done,
    handle: async ({ id }, run) => {
      await run({ traceId: id }).catch((error: unknown) => {
        if (asOperationError(error).code !== 'NOT_FOUND') throw error;
      });
      return { say: 'The trace is stopped.' };
    },
  }),
  v1Route('GET /trace', listTraceEntries, {
    input: v1.TraceQuery,
    output: v1.TraceEntries,
    handle: async ({ id, after }, run) =>
      toV1Page(await run({ traceId: id, cursor: toCursor(after), limit: 1000 }), toV1TraceEntry),
  }),
];
