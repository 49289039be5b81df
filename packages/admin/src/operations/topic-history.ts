// The numeric values of a topic, read from its stream or from the nodes' in-memory history.

import { MqttError } from '@robustmq/mqtt-broker';
import type { RunningBroker } from '@robustmq/mqtt-broker/internal';
import * as z from 'zod';
import { timeInput, toTimestamp, toUnreachableNodes } from '../api-schemas/common-fields.js';
import { TopicHistory } from '../api-schemas/index.js';
import { numberIn } from '../peer-queries/extract-payload-number.js';
import type { PeerQueryFanOut } from '../peer-queries/peer-query-fan-out.js';
import { mergeSteps, SPANS, type TimeSeriesStep, wholeSteps } from '../peer-queries/time-series.js';
import { defineOperation } from './operation.js';
import { invalidField, OperationError } from './operation-error.js';

const HOUR_MS = 3_600_000;
const POINTS_MAX = 500;
/** The maximum messages read per response. This takes at most a second, and yields between pages. */
const MESSAGES_MAX = 200_000;

interface HistoryRequest {
  readonly topic: string;
  readonly field: readonly string[];
  readonly sinceMs: number;
}

export const getTopicHistory = defineOperation({
  summary: 'Returns the history of a numeric value in a topic',
  method: 'GET',
  path: '/topics/{topic}/history',
  role: 'read',
  needs: 'node',
  input: z.strictObject({
    topic: z.string().min(1).describe('A topic name, without + and #.'),
    field: z.array(z.string()).default([]).describe('The path in a JSON payload, such as `field=soil&field=moisture`.'),
    since: timeInput.optional().describe('By default, an hour ago.'),
  }),
  output: TopicHistory,
  run: async ({ topic, field, since }, { clock, cluster, broker, caller: { username } }) => {
    const untilMs = clock.wallTime();
    const sinceMs = Math.max(0, since === undefined ? untilMs - HOUR_MS : Date.parse(since));
    if (sinceMs >= untilMs) throw invalidField('since', 'must not be in the future');
    if (/[+#]/.test(topic)) throw invalidField('topic', 'must be a topic name without + and #');
    if (username !== undefined && topic.startsWith('$refused/') && !broker().access.mayReadOriginal(username, topic))
      throw new OperationError(
        'PERMISSION_DENIED',
        `The user ${username} may not read the original topic of these dead letters.`,
      );
    const request = { topic, field, sinceMs };
    const { recordedMs, ...recorded } = await fromMemory(cluster, request, untilMs);
    // Prefer the stream, which has a finer resolution. The in-memory history is enough only if the range is within
    // the last 15 minutes and was fully recorded.
    const isRecent = sinceMs > untilMs - SPANS['15min'].everyMs * SPANS['15min'].steps;
    if (isRecent && recordedMs <= sinceMs) return recorded;
    return (await fromStream(broker(), request, untilMs)) ?? { ...recorded, recordedSince: toTimestamp(recordedMs) };
  },
});

/** Returns undefined if no stream stores the topic. */
async function fromStream(
  broker: RunningBroker,
  { topic, field, sinceMs }: HistoryRequest,
  untilMs: number,
): Promise<TopicHistory | undefined> {
  const steps = new Map<number, TimeSeriesStep>();
  const stepMs = (untilMs - sinceMs) / POINTS_MAX;
  let read = 0;
  let cutMs: number | undefined;
  try {
    for await (const { payload, publishedAtMs: atMs } of broker.consume(topic, {
      from: new Date(sinceMs),
      until: 'now',
    })) {
      if (++read > MESSAGES_MAX) {
        cutMs = atMs;
        break;
      }
      const value = numberIn(payload, field);
      if (value === undefined || atMs < sinceMs) continue;
      const position = Math.min(POINTS_MAX - 1, Math.floor((atMs - sinceMs) / stepMs));
      steps.set(position, mergeSteps(steps.get(position), { atMs, value, least: value, most: value, count: 1 }));
    }
  } catch (error) {
    if (!(error instanceof MqttError)) throw error;
    if (error.code === 'STREAM_NOT_KEPT') return undefined;
    throw invalidField('topic', error.message);
  }
  return { ...historyOf(steps), sampled: false, truncatedAt: toTimestamp(cutMs) };
}

/** Merges the histories of all nodes, because each node records only the messages published to it. */
async function fromMemory(
  cluster: PeerQueryFanOut,
  { topic, field, sinceMs }: HistoryRequest,
  nowMs: number,
): Promise<TopicHistory & { readonly recordedMs: number }> {
  const { answers, missing } = await cluster.query('numbers', { topic, field: [...field] });
  const found: TimeSeriesStep[] = [];
  let startedMs = 0;
  let isSampled = false;
  for (const response of answers) {
    const aheadMs = wholeSteps(nowMs - response.nowMs, '15min'); // corrects that node's clock skew
    startedMs = Math.max(startedMs, response.sinceMs + aheadMs);
    isSampled ||= response.skippedMs !== undefined && response.skippedMs + aheadMs >= sinceMs;
    for (const step of response.steps)
      if (step.atMs + aheadMs >= sinceMs) found.push({ ...step, atMs: step.atMs + aheadMs });
  }
  const firstMs = found.reduce((first, { atMs }) => Math.min(first, atMs), nowMs);
  const stepMs = (nowMs - firstMs + 1) / POINTS_MAX;
  // Steps are aligned, so the first step may start before any node began recording the topic.
  const readMs = Math.min(nowMs, ...answers.map((one) => one.sinceMs + wholeSteps(nowMs - one.nowMs, '15min')));
  const steps = new Map<number, TimeSeriesStep>();
  for (const step of found) {
    const index = Math.min(POINTS_MAX - 1, Math.floor((step.atMs - firstMs) / stepMs));
    steps.set(index, mergeSteps(steps.get(index), { ...step, atMs: Math.max(step.atMs, readMs) }));
  }
  return {
    ...historyOf(steps),
    recordedMs: startedMs,
    sampled: isSampled,
    ...(missing.length > 0 && { unreachableNodes: toUnreachableNodes(missing) }),
  };
}

function historyOf(steps: ReadonlyMap<number, TimeSeriesStep>): Pick<TopicHistory, 'points' | 'messageCount'> {
  const sorted = [...steps].sort(([one], [other]) => one - other).map(([, step]) => step);
  return {
    points: sorted.map(({ atMs, value, least, most }) => ({
      time: toTimestamp(atMs),
      mean: value,
      min: least,
      max: most,
    })),
    messageCount: sorted.reduce((all, { count }) => all + count, 0),
  };
}
