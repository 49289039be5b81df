import * as z from 'zod';
import { listOf, nodeId, unreachableNodes } from './common-fields.js';

export const ShareGroup = z.object({
  subscription: z.string().describe('`$share/GROUP/FILTER`. Each filter of a group has its own members and backlog.'),
  group: z.string(),
  topicFilter: z.string().describe('Empty for a configured group that has no subscription.'),
  declared: z.boolean().optional().describe('Whether it is a declared queue, which stores messages without members.'),
  strategy: z.string().describe('How the member for a message is chosen, such as `round_robin` or `hash_topic`.'),
  ackTimeoutMs: z.number().optional(),
  maxDeliveries: z.number().optional(),
  maxInflight: z.number().optional(),
  retryDelayMs: z.number().optional(),
  consumers: z.array(z.string()).optional().describe('The users who may consume. Absent if any reader may.'),
  jobProperties: z.boolean().optional(),
  parallelDispatch: z.boolean().optional(),
  jobs: z
    .object({
      waiting: z.number().describe('Ready for a worker, including the dead letters that were retried.'),
      waitingIsEstimated: z.boolean(),
      running: z.number().describe('Sent to a worker, and not yet acknowledged.'),
      retrying: z.number().describe('Failed, and waiting for the retry delay.'),
    })
    .optional()
    .describe('The unfinished jobs of a declared queue. Absent during a failover.'),
  memberCount: z.number(),
  connectedMemberCount: z.number(),
  members: z
    .array(
      z.object({
        clientId: z.string(),
        nodeId,
        connected: z.boolean(),
        inflightMessages: z.number().describe('Unacknowledged messages of all of its subscriptions.'),
      }),
    )
    .describe('Sorted by client id. Each node lists at most 10,000 members per page, divided among the groups.'),
  backlogMessages: z.number().describe('The messages that no member has acknowledged, including those in flight.'),
  backlogIsEstimated: z.boolean().describe('A large backlog is extrapolated from samples.'),
  oldestMessageAgeMs: z.number().describe('0 without a backlog.'),
  acknowledgedPerSecond: z.number().optional().describe('The average of about the last ten seconds.'),
  deadLetters: z.number().optional().describe('The stored dead letters that have not been resent.'),
  deadLettersIncomplete: z.boolean().optional().describe('True if there may be more than `deadLetters`.'),
  resendingDeadLetters: z.boolean(),
  warnings: z.array(z.string()).optional().describe('Likely mistakes, such as a filter that differs from the queue.'),
});
export type ShareGroup = z.infer<typeof ShareGroup>;

/** An omitted field keeps its value, and null removes the option. */
export const QUEUE_FIELDS = {
  topicFilter: z.string().optional().describe('Required for a new queue.'),
  strategy: z.string().nullish().describe('Such as `hash_topic`. Null removes any option.'),
  ackTimeoutMs: z.number().nullish(),
  maxDeliveries: z.number().nullish(),
  maxInflight: z.number().nullish(),
  retryDelayMs: z.number().nullish(),
  consumers: z
    .array(z.string())
    .nullish()
    .describe(
      'The users who may consume, or `["*"]` for every reader. Required for a new queue if there are access rules.',
    ),
  jobProperties: z
    .boolean()
    .nullish()
    .describe('Whether MQTT 5 workers get the user properties `job-id` and `attempt`.'),
  parallelDispatch: z
    .boolean()
    .nullish()
    .describe('Whether several brokers dispatch the queue, given several message shards.'),
};

export const ShareGroupList = listOf(ShareGroup)
  .extend({ unreachableNodes })
  .describe('Sorted by subscription. The members and backlog of unreachable nodes are missing.');
export type ShareGroupList = z.infer<typeof ShareGroupList>;
