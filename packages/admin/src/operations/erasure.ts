// Erases the stored messages that match a topic filter. The broker does the work in parts, and the caller repeats the
// request until none is left. Only the confirmation and the cursor hold the state, so any broker can continue a run.

import type { AskBrokers, ErasurePart, ErasurePartRequest, ErasurePlan } from '@robustmq/mqtt-broker/internal';
import { CodedError, errorMessage } from '@robustmq/stdx/coded-error';
import { hash32 } from '@robustmq/stdx/hash32';
import { plural } from '@robustmq/stdx/internal/wording';
import * as z from 'zod';
import { timeInput, topicFilter, toTimestamp } from '../api-schemas/common-fields.js';
import { Erasure, ErasurePreview } from '../api-schemas/index.js';
import { countsOf, describeDelay, describeSelection, placesOf, totalOf, warningsOf } from './erasure-report.js';
import { type Context, defineOperation } from './operation.js';
import { conflict, invalidField, OperationError, unavailable } from './operation-error.js';

/** A request starts no further part after this time, so that its caller can show progress. */
const REQUEST_MS = 1_000;
/** A broker takes its step within 20 seconds. */
const STEP_TIMEOUT_MS = 30_000;

const NOT_ERASED = [
  'wills',
  'topic names',
  'logs',
  'older backups',
  'files that a recovery has set aside',
  'copies that were forwarded or delivered',
  'QoS 0 messages that a bridge already has',
  'delayed messages that become due meanwhile',
  'what a bridge or a publisher sends again',
];

const ErasureRequest = z.strictObject({
  topicFilter,
  after: timeInput.optional().describe('Only messages that this cluster accepted at or after this time.'),
  before: timeInput.optional().describe('Only messages that this cluster accepted before this time.'),
  confirmation: z
    .string()
    .optional()
    .describe('From `confirmWith` of a dry run with the same filter and times. Required to erase, and with `cursor`.'),
  cursor: z.string().optional().describe('The `nextCursor` of the previous response.'),
});
type ErasureRequest = z.output<typeof ErasureRequest>;

/** `beforeMs` is the requested time. That of the plan may be earlier. */
const Confirmation = z.object({
  beforeMs: z.number().optional(),
  plan: z.object({
    topicFilter: z.string(),
    afterMs: z.number().optional(),
    beforeMs: z.number().min(0).max(8.64e15),
    plannedAtMs: z.number(),
    ends: z.array(z.object({ shard: z.string(), end: z.number() })),
  }),
});

export const deleteMessages = defineOperation({
  summary: 'Erases the stored messages that match a topic filter',
  method: 'POST',
  path: '/messages/delete',
  role: 'admin',
  needs: 'node',
  input: ErasureRequest,
  output: Erasure,
  previewOutput: ErasurePreview,
  preview: async (input, context) => {
    const isFirst = input.confirmation === undefined && input.cursor === undefined;
    const plan = isFirst ? await newPlan(input, context) : confirmedPlan(input);
    const confirmation = input.confirmation ?? encodeConfirmation({ plan, beforeMs: msOf(input.before) });
    const part = await runParts({ plan, confirmation, dryRun: true, cursor: input.cursor }, context);
    const output = await outputOf(plan, part, context);
    const isDone = part.cursor === undefined;
    const found = `${plural(totalOf(output.places), 'stored message')} of ${describeSelection(plan)}`;
    return {
      ...output,
      message: isDone ? `${found} would be erased.` : `${found} found so far.`,
      wouldDelete: countsOf(output.places),
      ...(!isDone && { incomplete: true }),
      confirmWith: { confirmation },
      warnings: [
        ...(/^[+#]/.test(plan.topicFilter)
          ? [`${plan.topicFilter} begins with a wildcard, so it matches the topics of every customer.`]
          : []),
        ...(isDone ? [] : ['The count is not finished: repeat the request with `confirmation` and `cursor`.']),
        ...output.warnings,
      ],
    };
  },
  run: async (input, context) => {
    const plan = confirmedPlan(input);
    // An interrupted run has erased messages too.
    if (input.cursor === undefined) await context.auditFirst(`requested the erasure of ${describeSelection(plan)}`);
    const part = await runParts({ ...input, plan, dryRun: false }, context);
    const output = await outputOf(plan, part, context);
    const erased = `${plural(totalOf(output.places), 'stored message')} of ${describeSelection(plan)}`;
    if (part.cursor !== undefined)
      return { ...output, message: 'The erasure is not finished: continue with the cursor.' };
    await context.audit(`erased ${erased}`);
    return { ...output, message: `Erased ${erased}. In 20 minutes, no file of a running node holds their payloads.` };
  },
  audit: () => undefined,
});

const msOf = (time: string | undefined): number | undefined => (time === undefined ? undefined : Date.parse(time));

function newPlan({ topicFilter: filter, after, before }: ErasureRequest, context: Context<'node'>) {
  const selection = { topicFilter: filter, afterMs: msOf(after), beforeMs: msOf(before) };
  return context.broker().admin.erasure.plan(selection, askBrokers(selection, context)).catch(asRequestError);
}

/** Errors: INVALID_REQUEST, CONFLICT. */
function confirmedPlan({ topicFilter: filter, after, before, confirmation }: ErasureRequest): ErasurePlan {
  if (confirmation === undefined)
    throw invalidField('confirmation', 'is required: take it from confirmWith of a request with ?dryRun=true');
  const { plan, beforeMs } = parseConfirmation(confirmation);
  if (plan.topicFilter === filter && plan.afterMs === msOf(after) && beforeMs === msOf(before)) return plan;
  throw conflict('The confirmation is for another filter or other times.', 'Repeat the dry run.');
}

const encodeConfirmation = (confirmation: {
  readonly plan: ErasurePlan;
  readonly beforeMs: number | undefined;
}): string => Buffer.from(JSON.stringify(confirmation)).toString('base64url');

function parseConfirmation(text: string): z.output<typeof Confirmation> {
  try {
    return Confirmation.parse(JSON.parse(Buffer.from(text, 'base64url').toString()));
  } catch {
    throw invalidField('confirmation', 'is not from a dry run');
  }
}

function askBrokers(
  { topicFilter: filter }: Pick<ErasurePlan, 'topicFilter'>,
  { cluster }: Context<'node'>,
): AskBrokers {
  return (step) => cluster.query('erasure step', { ...step, topicFilter: filter }, 'brokers', STEP_TIMEOUT_MS);
}

/** A cursor names its run. With that of a dry run or of another plan, an erasure would skip messages and succeed. */
async function runParts(
  { plan, dryRun, confirmation, cursor: given }: ErasurePartRequest & Pick<ErasureRequest, 'confirmation'>,
  context: Context<'node'>,
): Promise<ErasurePart> {
  const { erasure } = context.broker().admin;
  const ask = askBrokers(plan, context);
  const prefix = `${hash32(`${dryRun} ${confirmation}`)}:`;
  if (given?.startsWith(prefix) === false) throw invalidField('cursor', 'is not from this run');
  const untilMs = context.clock.now() + REQUEST_MS;
  for (let cursor = given?.slice(prefix.length); ; ) {
    const part = await erasure.runPart({ plan, dryRun, cursor }, ask).catch(asRequestError);
    if (part.cursor === undefined) return part;
    if (context.clock.now() >= untilMs) return { ...part, cursor: prefix + part.cursor };
    cursor = part.cursor;
  }
}

function asRequestError(error: unknown): never {
  const code: unknown = error instanceof CodedError ? error.code : undefined;
  const reason = errorMessage(error);
  if (code === 'ERASURE_REFUSED') throw conflict(reason);
  if (code === 'ERASURE_INTERRUPTED') throw unavailable(reason);
  if (code === 'INVALID_ARGUMENT' || code === 'TOPIC_FILTER_INVALID')
    throw new OperationError('INVALID_REQUEST', reason);
  throw error;
}

const REASONS = { down: 'down', 'disk-full': 'diskFull', 'disk-failed': 'diskFailed' } as const;

async function outputOf(plan: ErasurePlan, { cursor, progress, report }: ErasurePart, { node }: Context<'node'>) {
  const delays = cursor === undefined ? node.facts.brokerInstance?.serving?.erasureDelays() : undefined;
  // The erasure has succeeded even if this fails.
  const found = await delays?.catch(errorMessage);
  const delayedNodes =
    typeof found === 'object' ? found.map((one) => ({ nodeId: one.node, reason: REASONS[one.reason] })) : undefined;
  return {
    before: toTimestamp(plan.beforeMs),
    nextCursor: cursor,
    progress,
    places: placesOf(report),
    keptBirthCount: report.keptBirths.count,
    keptBirthTopics: [...report.keptBirths.topics],
    dueMessageCount: report.dueMessages,
    delayedNodes,
    notErased: NOT_ERASED,
    warnings: [
      ...warningsOf(report),
      ...(delayedNodes ?? []).map(describeDelay),
      ...(typeof found === 'string' ? [`It is unknown whether every journal node can delete its files: ${found}`] : []),
    ],
  };
}
