import * as z from 'zod';
import { listOf, Preview, Result } from './common-fields.js';

const lagSeconds = z
  .number()
  .optional()
  .describe(
    'The age of the oldest readable message that is not committed; 0 if there is none. Absent while it is unknown.',
  );

export const KafkaGroup = z.object({
  groupId: z.string(),
  state: z.enum(['Empty', 'PreparingRebalance', 'CompletingRebalance', 'Stable']),
  lagSeconds,
  members: z.array(
    z.object({
      memberId: z.string(),
      instanceId: z.string().optional().describe('The `group.instance.id` of a static member.'),
      clientId: z.string(),
      host: z.string(),
    }),
  ),
  partitions: z.array(
    z.object({
      stream: z.string(),
      partition: z.number(),
      memberId: z.string().optional().describe('The member that reads it.'),
      committedOffset: z.number().optional(),
      endOffset: z.number().optional().describe('Absent if the stream cannot be read.'),
      offsetLag: z
        .number()
        .optional()
        .describe('The offsets from the oldest uncommitted message to the end, including those of other partitions.'),
      lagSeconds,
    }),
  ),
  warnings: z.array(z.string()).optional().describe('Present if the group reads a removed, renamed or missing stream.'),
});
export type KafkaGroup = z.infer<typeof KafkaGroup>;

export const KafkaGroupList = listOf(KafkaGroup)
  .extend({ enabled: z.boolean().describe('Whether a running node has a Kafka listener. If not, the list is empty.') })
  .describe('Sorted by id. The members are those of the last completed rebalance.');
export type KafkaGroupList = z.infer<typeof KafkaGroupList>;

const changes = z.array(
  z.object({ stream: z.string(), partition: z.number(), from: z.number().optional(), to: z.number() }),
);

export const KafkaGroupReset = Result.extend({ changes });

export const KafkaGroupResetPreview = Preview.extend({ changes });
