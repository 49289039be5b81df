// Applies vanished-rules.ts to the start of a broker, and records its settings then and at each reload.

import type { MetaClient } from '@robustmq/meta-raft/client';
import type { RunningBroker } from '@robustmq/mqtt-broker/internal';
import { limitedSignal } from '@robustmq/node-runtime';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Node } from '../../node/node.js';
import type { Reloadable } from '../../reload/reloader.js';
import {
  type AccessSettings,
  assertKeepsRules,
  pluginsAuthorize,
  readRulesRecord,
  rulesRecordOf,
  writeRulesRecord,
} from '../../settings/vanished-rules.js';

const WRITE_MS_MAX = 5_000;
/**
 * Call it before the broker applies a setting, because a missing file also shortens the retention. Call the result once
 * the plug-ins have started. Errors of both: CONFIG_INVALID, MetaError.
 */
export async function guardRules(
  node: Node,
  meta: MetaClient,
): Promise<(broker: RunningBroker) => Promise<Reloadable>> {
  const { loaded, settings, clock, log } = node;
  const { node_id: nodeId } = loaded.config;
  const before = await readRulesRecord(meta, nodeId);
  const starting = { loaded, own: settings.own, revision: settings.source?.revision };
  await assertKeepsRules(before, starting, meta);
  // A node with a full disk must start and reload.
  const write = async (next: AccessSettings): Promise<void> => {
    const { signal, end } = limitedSignal({ afterMs: WRITE_MS_MAX, clock });
    await writeRulesRecord(meta, { nodeId, record: rulesRecordOf(next), signal })
      .catch((error: unknown) => log.debug(`the use of access rules was not recorded: ${errorMessage(error)}`))
      .finally(end);
  };
  return async (broker) => {
    const plugins = { pluginsAuthorize: pluginsAuthorize(node.config, broker) };
    await assertKeepsRules(before, { ...starting, ...plugins }, meta);
    await write({ ...starting, ...plugins });
    // A reload does not wait for the metadata, so that a new rule also applies in a partition.
    return { apply: async (_, { source, ...next }) => void write({ ...next, revision: source?.revision, ...plugins }) };
  };
}
