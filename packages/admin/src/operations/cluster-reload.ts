// The reload of all nodes. Each one reads its own files, and succeeds or fails by itself.

import { plural } from '@robustmq/stdx/internal/wording';
import type { z } from 'zod';
import { ClusterReloadResult, Preview, ReloadResult } from '../api-schemas/index.js';
import { attributedTo } from './node-sentence.js';
import { type Context, defineOperation } from './operation.js';
import { ReloadInput, reloadConfiguration } from './reload-configuration.js';
import { sumOfEffects } from './settings-effects.js';

type Item = z.output<typeof ClusterReloadResult>['items'][number];

/** A reload reads files, and may wait for the metadata. */
const TIMEOUT_MS = 30_000;

export const reloadCluster = defineOperation({
  summary: 'Reloads the configuration of every node, and reports on each',
  method: 'POST',
  path: '/cluster/reload',
  role: 'admin',
  needs: 'cluster',
  input: ReloadInput,
  output: ClusterReloadResult,
  preview: async (input, context) => {
    const ask = async (given: object) => {
      const { outputs, failures } = await askAll(context, { dryRun: true, input: given });
      return { previews: outputs.map(({ output }) => Preview.parse(output)), failures };
    };
    const first = await ask(input);
    const needsConfirmation = first.previews.some(({ confirmWith }) => confirmWith);
    // The confirmation goes to all nodes, and also applies what another one holds back.
    const { previews, failures } = needsConfirmation && !input.confirmed ? await ask({ confirmed: 'yes' }) : first;
    return {
      message: [...previews, ...failures].map(({ message }) => message).join('\n'),
      ...sumOfEffects(previews),
      ...(needsConfirmation && { confirmWith: { confirmed: 'yes' } }),
    };
  },
  run: async (input, context) => {
    const { outputs, failures } = await askAll(context, { dryRun: false, input });
    const reloaded = outputs.map(
      ({ nodeId, output }): Item => ({ nodeId, status: 'reloaded', ...ReloadResult.parse(output) }),
    );
    const items = [...reloaded, ...failures].sort((one, other) => one.nodeId - other.nodeId);
    return {
      message: `Reloaded ${reloaded.length} of ${plural(items.length, 'node')}.`,
      items,
    };
  },
  audit: () => 'asked all nodes to reload their configuration', // each one records its own reload
});

/** Sends the request of the `reload` command to every node. */
async function askAll(
  { cluster, caller }: Context<'cluster'>,
  { dryRun, input }: { readonly dryRun: boolean; readonly input: object },
) {
  const operation = `${reloadConfiguration.method} ${reloadConfiguration.path}`;
  const [{ answers, missing }, offline] = await Promise.all([
    cluster.query('command', { operation, input, dryRun, caller }, 'everybody', TIMEOUT_MS),
    cluster.offlineNodes(),
  ]);
  const unreachable = new Map([
    ...offline.map(({ node }) => [node, 'it is offline'] as const),
    ...missing.map(({ node, reason }) => [node, reason] as const),
  ]);
  for (const { node } of answers) unreachable.delete(node);
  const refusals = answers.flatMap(({ node: nodeId, problem }): Item[] => {
    if (problem === undefined) return [];
    return [{ nodeId, status: 'failed', message: attributedTo(nodeId, problem.detail) }];
  });
  const silent = Array.from(
    unreachable,
    ([nodeId, reason]): Item => ({
      nodeId,
      status: 'unreachable',
      message: `Node ${nodeId} did not respond: ${reason}`,
    }),
  );
  return {
    outputs: answers.flatMap(({ node: nodeId, output }) => (output === undefined ? [] : [{ nodeId, output }])),
    failures: [...refusals, ...silent],
  };
}
