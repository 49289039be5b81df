// The reload of the node that receives the request.

import type { Config } from '@robustmq/node-runtime';
import { configuredQueues, configuredQuotas, effectiveStreams, type Node, runningBroker } from '@robustmq/roles';
import { formatByteSize } from '@robustmq/stdx/byte-size';
import type { z } from 'zod';
import { Preview, ReloadResult } from '../api-schemas/v2/index.js';
import { plural } from '../peer-queries/status-descriptions.js';
import { closingBridgeQueues, describeClosingQueue } from './bridge-removal.js';
import { ON_RECONNECT, previewDeletion, withDeletion } from './message-deletion.js';
import { type Context, defineOperation } from './operation.js';
import { OperationError, unavailable } from './operation-error.js';

const ReloadPreview = ReloadResult.extend(Preview.shape);

export const reloadConfiguration = defineOperation({
  summary: 'Reloads the configuration of this node',
  method: 'POST',
  path: '/configs/reload',
  role: 'admin',
  needs: 'node',
  output: ReloadResult,
  previewOutput: ReloadPreview,
  preview: (_input, context) => previewReload(context),
  run: async (_input, { node, audit }) => {
    const { applied, pending, waiting, failures, say } = await reloadOf(node)('dashboard').catch(asRefusal);
    await audit(`reloaded the configuration of node ${node.config.node_id}`); // also if only some changes were applied
    const message = [`Node ${node.config.node_id}: ${say}.`, ...unappliedFilters(node, node.reread.config)].join(' ');
    if (failures.length > 0) throw new OperationError('INVALID_CONFIG', message);
    return { message, applied: [...applied], pending: [...pending], restartRequired: [...waiting] };
  },
  audit: () => undefined,
});

async function previewReload({
  node,
  cluster,
}: Context<'node'>): Promise<Omit<z.output<typeof ReloadPreview>, 'dryRun'>> {
  const { config, applied, waiting } = await reloadOf(node).preview().catch(asRefusal);
  const [nodeId, broker] = [node.config.node_id, runningBroker(node)];
  const expiring = (await broker?.admin.deletionPreview.ofStreams(effectiveStreams(config))) ?? [];
  const sentences = [
    `Node ${nodeId} would ${applied.length > 0 ? `apply ${applied.join(', ')}` : 'reload its files, and change no setting'}.`,
    ...(waiting.length > 0 ? [`A restart is required for ${waiting.join(', ')}.`] : []),
    ...shardRaiseEffects(node, config),
    ...(await quotaEffects(node, config)),
    ...unappliedFilters(node, config),
    ...(await closingBridgeQueues(config, [nodeId], { node, cluster })).map(describeClosingQueue),
    ...expiring.map(
      ({ stream, messages, isExact }) =>
        `The lower retention of the stream ${stream} would expire ${isExact ? '' : 'about '}${plural(messages, 'stored message')} at once.`,
    ),
  ];
  const streamMessages = expiring.reduce((sum, { messages }) => sum + messages, 0);
  let preview = {
    message: sentences.join(' '),
    wouldDelete: { streamMessages },
    applied: [...applied],
    pending: [],
    restartRequired: [...waiting],
  };
  if (streamMessages > 0) {
    const deletion = await previewDeletion({ change: 'trim', ends: expiring }, cluster);
    preview = withDeletion(preview, deletion, 'Subscribers read their queues from the stream.');
  }
  if (broker === undefined || !applied.includes('mqtt.acl.rules')) return preview;
  const rules = [...config.mqtt.acl.rules];
  return withDeletion(preview, await previewDeletion({ change: 'rules', rules }, cluster, nodeId), ON_RECONNECT);
}

/** A raise that is still pending counts too, because this node can still withdraw it. */
function shardRaiseEffects(node: Node, next: Config): string[] {
  const from = runningBroker(node)?.publisherShards.status().active ?? node.config.mqtt.cluster.message_shards;
  const to = next.mqtt.cluster.message_shards;
  if (to <= from) return [];
  const { retention_total_bytes: total, retention_bytes: perShard } = node.config.journal;
  const share = (shards: number) => formatByteSize(Math.ceil(total / shards));
  const sizes = total > 0 && perShard === 0 ? `: ${share(to)} instead of ${share(from)}` : '';
  const limit = total > 0 || perShard > 0 ? 'the' : 'any future';
  return [
    `Raising the message shards from ${from} to ${to} is permanent: the number cannot be lowered, and a downgrade below 0.4.0 is impossible.`,
    `It divides each publisher's queue limit to 1/${to} of ${limit} size limit (journal.retention_total_size)${sizes}. Beyond that, the oldest queued messages are deleted.`,
    'Messages of different publishers have no order, even on one topic.',
  ];
}

async function quotaEffects(node: Node, next: Config): Promise<string[]> {
  const above = (await runningBroker(node)?.previewQuotas(configuredQuotas(next))) ?? [];
  return [...above].flatMap(([quota, count]) =>
    count === 0
      ? []
      : `On node ${node.config.node_id}, ${plural(count, 'account')} of the quota ${quota} would be above a limit. No client would be disconnected.`,
  );
}

const unappliedFilters = (node: Node, config = node.config): string[] =>
  runningBroker(node)?.admin.shareGroups.unappliedFilters({ queues: configuredQueues(config) }) ?? [];

function reloadOf({ facts }: Node): NonNullable<Node['facts']['reload']> {
  if (facts.reload === undefined) throw unavailable('This node is still starting.');
  return facts.reload;
}

function asRefusal(error: Error): never {
  throw new OperationError('INVALID_CONFIG', `The configuration was not reloaded: ${error.message}`);
}
