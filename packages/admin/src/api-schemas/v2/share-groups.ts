import * as z from 'zod';
import { listOf, nodeId, unreachableNodes } from './common-fields.js';

export const ShareGroup = z.object({
  subscription: z.string().describe('`$share/GROUP/FILTER`. Each filter of a group has its own members and backlog.'),
  group: z.string(),
  topicFilter: z.string(),
  strategy: z.string().describe('How the member for a message is chosen, such as `round_robin` or `hash_topic`.'),
  ackTimeoutMs: z.number().optional(),
  maxDeliveries: z.number().optional(),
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
  resendingDeadLetters: z.boolean(),
});
export type ShareGroup = z.infer<typeof ShareGroup>;

export const ShareGroupList = listOf(ShareGroup)
  .extend({ unreachableNodes })
  .describe('Sorted by subscription. The members and backlog of unreachable nodes are missing.');
export type ShareGroupList = z.infer<typeof ShareGroupList>;
