// Kafka consumer groups. Any node with a Kafka listener can manage all groups; other nodes ask such a node.

import { listNodes } from '@robustmq/node-runtime';
import type { Node } from '@robustmq/roles';
import * as z from 'zod';
import { PAGE } from '../api-schemas/common-fields.js';
import { KafkaGroup, KafkaGroupList, KafkaGroupReset, KafkaGroupResetPreview } from '../api-schemas/index.js';
import { plural, sentence } from '../peer-queries/status-descriptions.js';
import { type Context, defineOperation } from './operation.js';
import { OperationError, unavailable } from './operation-error.js';
import { decodeCursor, encodeCursor } from './paging.js';

type KafkaGroupAdmin = NonNullable<NonNullable<Node['facts']['brokerInstance']>['kafkaGroups']>['admin'];
type Method = keyof KafkaGroupAdmin;
type Outcome<Name extends Method> = Awaited<ReturnType<KafkaGroupAdmin[Name]>>;
type Accepted<Name extends Method> = Exclude<Outcome<Name>, { readonly refused: string }>;
type KafkaContext = Context<'cluster'> & { readonly node?: Node };

/** Returns this node if it has a Kafka listener, or else the others that have one. */
async function kafkaNodes({ node, meta }: KafkaContext): Promise<number[]> {
  if (node?.facts.brokerInstance?.kafkaGroups !== undefined) return [node.config.node_id];
  const nodes = await listNodes(await meta());
  return nodes.filter(({ addresses }) => 'kafka' in addresses || 'kafka_tls' in addresses).map(({ nodeId }) => nodeId);
}

/** Errors: NOT_FOUND, CONFLICT, INVALID_REQUEST, UNAVAILABLE. */
async function call<Name extends Method>(
  method: Name,
  argument: Parameters<KafkaGroupAdmin[Name]>[0],
  context: KafkaContext,
): Promise<Accepted<Name>> {
  let failure = unavailable('No running node has a Kafka listener.', 'Set kafka.bind, and restart the node.');
  for (const node of await kafkaNodes(context)) {
    const { answers, missing } = await context.cluster.query('kafka groups', { method, argument }, node);
    const outcome = answers[0]?.outcome as Outcome<Method> | undefined; // the result of the named method
    if (outcome === undefined) failure = unavailable(`Node ${node} failed: ${missing[0]?.reason ?? 'it has stopped'}.`);
    else if (!('refused' in outcome))
      return outcome as Accepted<Name>; // see above
    else if (outcome.refused === 'UNAVAILABLE') throw unavailable(sentence(outcome.message));
    else throw new OperationError(outcome.refused, sentence(outcome.message));
  }
  throw failure;
}

const groupId = z.string().min(1).max(1000).describe('The `group.id` of the consumers.');

export const listKafkaGroups = defineOperation({
  summary: 'Lists Kafka consumer groups, with their offsets and lag',
  method: 'GET',
  path: '/kafka/groups',
  role: 'read',
  needs: 'node',
  input: z.strictObject(PAGE),
  output: KafkaGroupList,
  run: pageOfKafkaGroups,
});

/** A command can call it too. Errors: as call(). */
export async function pageOfKafkaGroups(
  { limit, cursor }: { readonly limit: number; readonly cursor?: string | undefined },
  context: KafkaContext,
): Promise<KafkaGroupList> {
  const after = decodeCursor(cursor);
  if ((await kafkaNodes(context)).length === 0) return { items: [], enabled: false };
  const groups = await call('list', { after, limit }, context);
  const last = groups[limit - 1];
  return { items: groups, nextCursor: last && encodeCursor(last.groupId), enabled: true };
}

export const getKafkaGroup = defineOperation({
  summary: 'Returns the current members, offsets and lag of a Kafka consumer group',
  method: 'GET',
  path: '/kafka/groups/{groupId}',
  role: 'read',
  needs: 'node',
  input: z.strictObject({ groupId }),
  output: KafkaGroup,
  run: (input, context) => call('describe', input, context),
});

const TARGETS = 'must be earliest, latest, an offset, or an RFC 3339 time such as 2026-11-24T18:00:00Z';

const ResetInput = z.strictObject({
  groupId,
  to: z
    .union(
      [z.enum(['earliest', 'latest']), z.number().int().min(0), z.iso.datetime({ offset: true, error: TARGETS })],
      { error: TARGETS },
    )
    .describe('`earliest`, `latest`, an offset as a number, or an RFC 3339 time.'),
  stream: z
    .string()
    .max(1000)
    .optional()
    .describe('Default: all streams in which the group has offsets. With a stream, a missing group is created.'),
  partition: z.number().int().min(0).optional().describe('Default: all partitions.'),
});

/** Describes the new position in each stream, and what the move means for the consumers. */
function describeReset(changes: Accepted<'reset'>): { readonly target: string; readonly warnings: string[] } {
  const targets = new Set(changes.map(({ stream, to }) => `offset ${to} of ${stream}`));
  const warnings = [
    ...(changes.some(({ from, to }) => to > (from ?? to)) ? ['The group skips the unread messages before that.'] : []),
    ...(changes.some(({ from, to }) => to < (from ?? to)) ? ['The group receives some messages again.'] : []),
  ];
  return { target: `${[...targets].join(' and ')} (${plural(changes.length, 'partition')})`, warnings };
}

export const resetKafkaGroup = defineOperation({
  summary: 'Sets the committed offsets of a Kafka consumer group that has no members',
  method: 'POST',
  path: '/kafka/groups/{groupId}/reset',
  role: 'operate',
  needs: 'node',
  input: ResetInput,
  output: KafkaGroupReset,
  previewOutput: KafkaGroupResetPreview,
  preview: async (input, context) => {
    const changes = await call('reset', { ...input, isDryRun: true }, context);
    const { target, warnings } = describeReset(changes);
    const committedOffsets = changes.filter(({ from, to }) => (from ?? to) !== to).length;
    const message = `The group ${input.groupId} would resume at ${target}.`;
    return { message, wouldDelete: { committedOffsets }, warnings, changes };
  },
  run: async (input, context) => {
    const changes = await call('reset', input, context);
    const { target, warnings } = describeReset(changes);
    return { message: `The group ${input.groupId} resumes at ${target}.`, warnings, changes };
  },
  audit: (input, { changes }) => `reset the Kafka consumer group ${input.groupId} to ${describeReset(changes).target}`,
});

export const deleteKafkaGroup = defineOperation({
  summary: 'Deletes a Kafka consumer group that has no members, with its committed offsets',
  method: 'DELETE',
  path: '/kafka/groups/{groupId}',
  role: 'operate',
  needs: 'node',
  input: z.strictObject({ groupId }),
  preview: async (input, context) => {
    const { partitions } = await call('delete', { ...input, isDryRun: true }, context);
    const committedOffsets = partitions.filter(({ committedOffset }) => committedOffset !== undefined).length;
    const message = `The group ${input.groupId} and its ${plural(committedOffsets, 'committed offset')} would be deleted. Its consumers would start where their auto.offset.reset says.`;
    return { message, wouldDelete: { committedOffsets } };
  },
  run: async (input, context) => {
    await call('describe', input, context);
    // The group exists. If it is not found now, an attempt whose response was lost has deleted it.
    await call('delete', input, context).catch(async (error: unknown) => {
      if (!(error instanceof OperationError)) throw error;
      if (error.code === 'UNAVAILABLE')
        await context.audit(`tried to delete the Kafka consumer group ${input.groupId}, which no node confirmed`);
      if (error.code !== 'NOT_FOUND') throw error;
    });
    return { message: `The group ${input.groupId} was deleted.` };
  },
  audit: (input) => `deleted the Kafka consumer group ${input.groupId}`,
});

export const kafkaGroupOperations = { listKafkaGroups, getKafkaGroup, resetKafkaGroup, deleteKafkaGroup };
