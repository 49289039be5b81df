// The `queues` commands.

import { RuntimeError } from '@robustmq/node-runtime';
import { escapeLineBreaks, formatDuration } from '@robustmq/roles';
import type { DeadLetter, DeadLetterList, Queue, RetryingJobList } from '../api-schemas/index.js';
import { type AdminCommand, serverCommand } from './command-definition.js';
import { PREVIEW_FLAGS } from './config-flags.js';
import { parseQueueFlags, QUEUE_FLAGS } from './queue-flags.js';
import { fields, payloadText, table, timeText } from './text-output.js';

const NAME_ARG = { name: { type: 'string', demandOption: true, describe: 'the name of the queue' } } as const;
const SELECTION_ARGS = { ...NAME_ARG, ids: { type: 'string', array: true, describe: 'the ids of the jobs' } } as const;
const TOPIC_FLAG = { topic: { type: 'string', describe: 'the dead letters of this topic or filter' } } as const;
const SELECTION_FLAGS = { ...TOPIC_FLAG, all: { type: 'boolean', describe: 'all dead letters of the queue' } } as const;
const PAGE_FLAGS = {
  limit: { type: 'number', describe: 'the size of the page, up to 1000; default 20' },
  cursor: { type: 'string', describe: 'where the page starts, as the previous page says' },
} as const;

const status = () => import('../operations/queue-status.js');
const changes = () => import('../operations/queues.js');
const deadLetters = () => import('../operations/dead-letters.js');

export const queueCommands: readonly AdminCommand[] = [
  serverCommand({
    typed: 'queues list',
    about: 'show the workers, jobs and dead letters of each queue',
    examples: [{ typed: 'queues list', does: 'list the queues of the whole cluster' }],
    run: async (_, { client, result, remarkEmpty, warn }) => {
      const { items } = await client.call((await status()).listQueues, { limit: 1_000_000 });
      const heads = ['QUEUE', 'FILTER', ...FIGURES.map(([name]) => name.toUpperCase())];
      const rows = items.map((one) => [one.name, one.topicFilter ?? '(deleted)', ...FIGURES.map(([, of]) => of(one))]);
      result(items, table(heads, rows));
      if (rows.length === 0) remarkEmpty('no queues', "create one with: queues add NAME --filter 'jobs/#'");
      warn({ warnings: items.flatMap(({ warnings }) => warnings) });
    },
  }),
  serverCommand({
    typed: 'queues show <name>',
    about: 'show the options, jobs and workers of a queue',
    args: NAME_ARG,
    examples: [{ typed: 'queues show workers', does: 'find the worker that holds jobs' }],
    run: async ({ name }, { client, result, warn }) => {
      const queue = await client.call((await status()).getQueue, { name });
      result(queue, describeQueue(queue));
      warn(queue);
    },
  }),
  serverCommand({
    typed: 'queues add <name>',
    about: 'create a queue, or change the given options of one',
    args: NAME_ARG,
    flags: {
      ...QUEUE_FLAGS,
      consumer: { type: 'string', array: true, nargs: 1, describe: 'a user who may consume; repeat it for each one' },
      'any-consumer': { type: 'boolean', describe: 'let every client that may read the jobs consume them' },
      'job-properties': { type: 'string', describe: 'on or off: send MQTT 5 workers the id and attempt of each job' },
      'parallel-dispatch': { type: 'string', describe: 'on or off: let several brokers dispatch the jobs' },
      ...PREVIEW_FLAGS,
    },
    examples: [
      { typed: "queues add workers --filter 'jobs/#'", does: 'try each job ten times, and then keep a dead letter' },
      { typed: 'queues add workers --consumer worker', does: 'let only this user take jobs' },
      { typed: 'queues add workers --max-deliveries off', does: 'turn an option off, here to retry without a limit' },
    ],
    run: async (given, { client, report }) => {
      if (given.anyConsumer && given.consumer)
        throw new RuntimeError('USAGE', 'give either --consumer or --any-consumer');
      const consumers = given.anyConsumer ? null : given.consumer;
      const jobProperties = parseSwitch('job-properties', given.jobProperties);
      const parallelDispatch = parseSwitch('parallel-dispatch', given.parallelDispatch);
      const input = { name: given.name, ...parseQueueFlags(given), consumers, jobProperties, parallelDispatch };
      report(await client.call((await changes()).addQueue, input));
    },
  }),
  serverCommand({
    typed: 'queues delete <name>',
    about: 'delete a queue and its jobs, and keep its dead letters',
    args: NAME_ARG,
    flags: PREVIEW_FLAGS,
    examples: [{ typed: 'queues delete workers --dry-run', does: 'count the jobs that would be deleted' }],
    run: async ({ name }, { client, report }) => report(await client.call((await changes()).removeQueue, { name })),
  }),
  serverCommand({
    typed: 'queues retrying <name>',
    about: 'list the jobs that wait for a retry, with their last errors',
    args: NAME_ARG,
    flags: { topic: { type: 'string', describe: 'the jobs of this topic or filter' }, ...PAGE_FLAGS },
    examples: [{ typed: 'queues retrying workers', does: 'see why jobs fail before they become dead letters' }],
    run: async ({ name, topic: topicFilter, limit = 20, cursor }, { client, result, remark }) => {
      const page = await client.call((await deadLetters()).listRetryingJobs, { name, topicFilter, limit, cursor });
      const rows = page.items.map(({ id, topic = '-', attempt, dueAt, lastError = '-' }) => [
        id,
        topic,
        String(attempt),
        timeText(dueAt),
        escapeLineBreaks(lastError),
      ]);
      result(page, table(['ID', 'TOPIC', 'NEXT ATTEMPT', 'DUE', 'LAST ERROR'], rows));
      for (const text of pageRemarks(page, 'retrying jobs', topicFilter)) remark(text);
    },
  }),
  serverCommand({
    typed: 'queues dead-letters <name> [id]',
    about: 'list the dead letters of a queue, oldest first, or show one with its payload',
    args: { ...NAME_ARG, id: { type: 'string', describe: 'the id of a job' } },
    flags: { ...TOPIC_FLAG, ...PAGE_FLAGS },
    examples: [{ typed: "queues dead-letters workers --topic 'jobs/mail/#'", does: 'see why these jobs failed' }],
    run: async ({ name, id, topic: topicFilter, limit, cursor }, { client, result, remark }) => {
      const { getDeadLetter, listDeadLetters } = await deadLetters();
      if (id !== undefined) {
        if ((topicFilter ?? limit ?? cursor) !== undefined)
          throw new RuntimeError('USAGE', 'an id cannot be combined with --topic, --limit or --cursor');
        const letter = await client.call(getDeadLetter, { name, id });
        return result(letter, describeDeadLetter(letter));
      }
      const page = await client.call(listDeadLetters, { name, topicFilter, limit: limit ?? 20, cursor });
      const hasKeys = page.items.some(({ idempotencyKey }) => idempotencyKey !== undefined);
      const keyCell = (text: string) => (hasKeys ? [escapeLineBreaks(text)] : []);
      const rows = page.items.map((one) => [
        one.id,
        one.topic,
        String(one.attempts),
        timeText(one.failedAt),
        escapeLineBreaks(one.reason),
        ...keyCell(one.idempotencyKey ?? '-'), // last, so that the other columns do not move
      ]);
      result(page, table(['ID', 'TOPIC', 'ATTEMPTS', 'FAILED', 'REASON', ...keyCell('KEY')], rows));
      for (const text of pageRemarks(page, 'dead letters', topicFilter)) remark(text);
    },
  }),
  serverCommand({
    typed: 'queues retry <name> [ids..]',
    about: 'return dead letters to their queue',
    args: SELECTION_ARGS,
    flags: SELECTION_FLAGS,
    examples: [{ typed: 'queues retry workers --all', does: 'run all failed jobs again' }],
    run: async (given, { client, report }) =>
      report(await client.callConfirmed((await deadLetters()).retryDeadLetters, selectionOf(given))),
  }),
  serverCommand({
    typed: 'queues dismiss [name] [ids..]',
    about: 'delete dead letters',
    args: { ...SELECTION_ARGS, name: { type: 'string', describe: NAME_ARG.name.describe } },
    flags: {
      ...SELECTION_FLAGS,
      everything: {
        type: 'boolean',
        describe: 'the dead letters of all queues, share groups and bridges, and their copies under $refused/',
      },
      ...PREVIEW_FLAGS,
    },
    examples: [
      { typed: "queues dismiss workers --topic 'jobs/test/#'", does: 'give up these jobs' },
      { typed: 'queues dismiss --everything', does: 'free the disk space of all dead letters' },
    ],
    run: async ({ name, everything, ...given }, { client, report }) => {
      const { dismissDeadLetters, dismissAllDeadLetters } = await deadLetters();
      if (name !== undefined && !everything)
        return report(await client.call(dismissDeadLetters, selectionOf({ ...given, name })));
      if (!everything || (name ?? given.topic ?? given.all) !== undefined)
        throw new RuntimeError('USAGE', 'give either a queue with ids, --topic or --all, or only --everything');
      report(await client.call(dismissAllDeadLetters, {}));
    },
  }),
];

function pageRemarks(
  { items, total, nextCursor }: DeadLetterList | RetryingJobList,
  what: string,
  filter?: string,
): string[] {
  if (total === 0) return [`no ${what}${filter === undefined ? '' : ` match ${filter}`}`];
  if (nextCursor === undefined) return [];
  return [`${items.length} of ${total}; search with --topic, or continue with --cursor ${nextCursor}`];
}

interface SelectionArguments {
  readonly name: string;
  readonly ids?: string[] | undefined;
  readonly topic?: string | undefined;
  readonly all?: boolean | undefined;
}

/** Errors: USAGE. */
function selectionOf({ name, ids = [], topic: topicFilter, all }: SelectionArguments) {
  if ([ids.length > 0, topicFilter !== undefined, all].filter(Boolean).length !== 1)
    throw new RuntimeError('USAGE', `give ids, --topic or --all; queues dead-letters ${name} lists the ids`);
  return { name, topicFilter, all, ...(ids.length > 0 && { ids }) };
}

const FIGURES: readonly (readonly [name: string, of: (queue: Queue) => string])[] = [
  ['Workers', (queue) => String(queue.connectedWorkerCount)],
  ['Waiting', ({ jobs }) => `${jobs?.waitingIsEstimated ? '~' : ''}${jobs?.waiting ?? '-'}`],
  ['Running', ({ jobs }) => String(jobs?.running ?? '-')],
  ['Retrying', ({ jobs }) => String(jobs?.retrying ?? '-')],
  ['Dead', (queue) => `${queue.deadLetters ?? '-'}${queue.deadLettersIncomplete ? '+' : ''}`],
  ['Oldest', ({ oldestJobAgeMs }) => (oldestJobAgeMs === 0 ? '-' : formatDuration(oldestJobAgeMs))],
  ['Done/s', (queue) => queue.acknowledgedPerSecond.toFixed(1)],
];

const inSeconds = (ms: number | undefined): string => (ms === undefined ? 'off' : `${ms / 1000} s`);

/** Null removes the option. */
function parseSwitch(flag: string, given: string | undefined): true | null | undefined {
  if (!['on', 'off', undefined].includes(given)) throw new RuntimeError('USAGE', `--${flag} must be "on" or "off"`);
  return given === undefined ? undefined : given === 'on' || null;
}

function describeQueue(queue: Queue): string[] {
  if (queue.state === 'deleted') return [`The queue is deleted. Dead letters: ${queue.deadLetters}`];
  const facts = fields(queue.name, [
    ['Subscription', queue.subscription],
    ['Consumers', queue.consumers === undefined ? 'any reader' : queue.consumers.join(', ') || 'no MQTT client'],
    ['Strategy', queue.strategy],
    ['Ack timeout', inSeconds(queue.ackTimeoutMs)],
    ['Max deliveries', String(queue.maxDeliveries ?? 'off')],
    ['Max in flight', String(queue.maxInflight)],
    ['Job properties', queue.jobProperties ? 'on' : 'off'],
    ...(queue.parallelDispatch ? [['Parallel dispatch', 'on'] as const] : []),
    ['Retry delay', inSeconds(queue.retryDelayMs)],
    ...FIGURES.map(([name, of]) => [name, of(queue)] as const),
  ]);
  const workers = queue.workers.map((one) => [
    one.clientId,
    String(one.nodeId),
    one.connected ? 'connected' : 'offline',
    String(one.inflightMessages),
  ]);
  return workers.length === 0 ? facts : [...facts, '', ...table(['WORKER', 'NODE', 'STATE', 'IN FLIGHT'], workers)];
}

/** A line break from a worker or publisher could pass for another row. The terminal escapes other control characters. */
const describeDeadLetter = (letter: DeadLetter): string =>
  fields(letter.id, [
    ['Key', letter.idempotencyKey && escapeLineBreaks(letter.idempotencyKey)],
    ['Topic', escapeLineBreaks(letter.topic)],
    ['Publisher', letter.publisherClientId],
    ['Published', letter.publishedAt && timeText(letter.publishedAt)],
    ['Failed', timeText(letter.failedAt)],
    ['Attempts', String(letter.attempts)],
    ['Reason', escapeLineBreaks(letter.reason)],
    ...Object.entries(letter.properties ?? {}).map(
      ([name, value]) => ['Property', escapeLineBreaks(`${name}: ${value}`)] as const,
    ),
    ['Payload', payloadText(letter.payload)],
  ]).join('\n'); // the payload keeps its line breaks
