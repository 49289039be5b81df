import * as z from 'zod';
import { listOf, timestamp, unreachableNodes } from './common-fields.js';
import { ShareGroup } from './share-groups.js';
import { Message } from './topics.js';

const group = ShareGroup.shape;

export const Queue = z.object({
  name: z.string(),
  state: z.enum(['active', 'deleted']).describe('A deleted queue is listed while it has dead letters.'),
  subscription: z.string().optional().describe('What workers subscribe to. Absent for a deleted queue.'),
  topicFilter: z.string().optional(),
  strategy: group.strategy.optional(),
  ackTimeoutMs: group.ackTimeoutMs,
  maxDeliveries: group.maxDeliveries,
  maxInflight: group.maxInflight,
  retryDelayMs: group.retryDelayMs,
  consumers: group.consumers,
  jobProperties: group.jobProperties,
  parallelDispatch: group.parallelDispatch,
  jobs: group.jobs,
  deadLetters: z.number().optional().describe('Absent during a failover.'),
  deadLettersIncomplete: z.boolean().describe('True if there may be more than `deadLetters`.'),
  oldestJobAgeMs: z.number().describe('0 without jobs.'),
  acknowledgedPerSecond: z.number().describe('The average of about the last ten seconds.'),
  connectedWorkerCount: z.number(),
  workers: group.members,
  warnings: z.array(z.string()).describe('Likely mistakes, such as a queue that any reader can consume.'),
  unreachableNodes: unreachableNodes.optional(),
});
export type Queue = z.infer<typeof Queue>;

export const QueueList = listOf(Queue)
  .extend({ unreachableNodes })
  .describe('Sorted by name. The workers of unreachable nodes are missing.');
export type QueueList = z.infer<typeof QueueList>;

export const QueueProblems = z.object({
  withoutWorkers: z.object({
    queues: z
      .array(z.object({ name: z.string(), jobs: z.number(), jobsAreEstimated: z.boolean() }))
      .describe('The first 20 queues, by name, that have unfinished jobs and no connected worker.'),
    hasMore: z.boolean(),
  }),
  withDeadLetters: z.object({
    queueCount: z.number(),
    firstQueue: z.string().optional().describe('By name.'),
    deadLetters: z.number().describe('The sum over these queues.'),
  }),
  unreachableNodes,
});
export type QueueProblems = z.infer<typeof QueueProblems>;

export const QueueHistory = z.object({
  intervalSeconds: z.number(),
  points: z
    .array(z.object({ time: timestamp, mean: z.number(), min: z.number(), max: z.number() }))
    .describe('The unfinished jobs, oldest first. An interval that no responding node has recorded is missing.'),
  unreachableNodes,
});
export type QueueHistory = z.infer<typeof QueueHistory>;

export const RetryingJob = z.object({
  id: z.string(),
  topic: z.string().optional().describe('Like `lastError`, it may be absent if the job last failed in release 0.6.'),
  attempt: z.number().describe('The number of the next attempt.'),
  dueAt: timestamp.describe('When the retry delay ends. The job then waits for a worker.'),
  lastError: z.string().optional().describe('Why the last attempt failed, cut after 300 bytes.'),
});
export type RetryingJob = z.infer<typeof RetryingJob>;

export const RetryingJobList = listOf(RetryingJob)
  .extend({ total: z.number().describe('The matching jobs on all pages.') })
  .describe('Oldest first. Topics are cut after 500 characters.');
export type RetryingJobList = z.infer<typeof RetryingJobList>;

export const DeadLetterSummary = z.object({
  id: z.string().describe('The id of the job, which a retry keeps.'),
  idempotencyKey: z
    .string()
    .optional()
    .describe('The key from its producer. Only for callers who may read its payload.'),
  topic: z.string(),
  attempts: z.number().describe('The failed deliveries since the job was published or last retried.'),
  failedAt: timestamp,
  reason: z.string().describe('Why the last delivery failed.'),
});
export type DeadLetterSummary = z.infer<typeof DeadLetterSummary>;

export const DeadLetterList = listOf(DeadLetterSummary)
  .extend({ total: z.number().describe('The matching dead letters on all pages.') })
  .describe('Oldest first. Topics and reasons are cut after 500 characters, and keys after 200.');
export type DeadLetterList = z.infer<typeof DeadLetterList>;

export const DeadLetter = DeadLetterSummary.extend({
  ...Message.pick({ payload: true, publisherClientId: true, properties: true }).shape,
  publishedAt: timestamp.optional(),
});
export type DeadLetter = z.infer<typeof DeadLetter>;

export const ChangedDeadLetters = z.object({
  message: z.string(),
  count: z.number().describe('The dead letters that were retried or dismissed.'),
  warnings: z.array(z.string()).optional(),
});
export type ChangedDeadLetters = z.infer<typeof ChangedDeadLetters>;
