// Reports on the settings that all brokers must have in common: which differ between brokers, await a restart or a
// confirmation, or are ignored. It names no values, because the health endpoint needs no login. Pure.

import type { CheckResult } from '@robustmq/node-runtime';
import { type Difference, describeByNode } from '../settings/compare-settings.js';
import { OVERRIDE_ADVICE } from '../settings/node-settings.js';

export interface SettingsReport {
  /** Why no broker starts. */
  readonly obstacle: string | undefined;
  /** Why the running broker does not have the settings that it should have. */
  readonly failure: string | undefined;
  /** Describes the protections of other brokers' files that this broker lacks. */
  readonly missingSupplies: string | undefined;
  /** Whether the cluster has a stored configuration (`config apply`). */
  readonly isStored: boolean;
  /** The other brokers whose settings differ from this one's. */
  readonly differences: readonly Difference[];
  readonly hasDifferedForLong: boolean;
  /** The brokers that are down. */
  readonly offline: readonly number[];
  /** For each node, the changed settings that take effect only when it restarts. */
  readonly restarts: readonly (readonly [node: number, settings: readonly string[]])[];
  /** The shorter time limits that wait for a confirmation on this node. */
  readonly heldBack?: readonly string[];
  /** The settings of this node that the stored configuration overrides. */
  readonly ignored: readonly string[];
}

export function checkSettings(report: SettingsReport): CheckResult {
  const { obstacle, failure, missingSupplies, hasDifferedForLong, restarts, ignored, heldBack = [] } = report;
  if (obstacle !== undefined) return { ok: false, reason: obstacle };
  const awaited = describeByNode(restarts, 'for');
  const detail = [
    failure,
    missingSupplies,
    describeDifferences(report),
    awaited.length > 0 && `restart ${awaited.join(', and ')}`,
    heldBack.length > 0 &&
      `the shorter ${heldBack.join(', ')} is held back, because it deletes messages. To confirm it, run \`reload --yes\`, or set confirm = ["${heldBack[0]}=NEW_VALUE"]`,
    ignored.length > 0 &&
      `the stored configuration overrides this node's own ${ignored.join(', ')}. ${OVERRIDE_ADVICE}`,
  ]
    .filter(Boolean)
    .join('; ');
  if (failure !== undefined || missingSupplies !== undefined || hasDifferedForLong)
    return { ok: true, degraded: true, detail };
  return detail === '' ? { ok: true } : { ok: true, detail };
}

function describeDifferences({ differences, isStored, offline, restarts }: SettingsReport): string | undefined {
  if (differences.length === 0) return undefined;
  const nodes = describeByNode(
    differences.map(({ broker, keys }) => [broker.node, keys]),
    'in',
  );
  const down = differences.find(({ broker }) => offline.includes(broker.node))?.broker.node;
  const awaited = restarts.flatMap(([, settings]) => settings);
  if (isStored && down === undefined && differences.every(({ keys }) => keys.every((key) => awaited.includes(key))))
    // No advice is needed, because the report also lists the required restarts.
    return `this broker differs from ${nodes.join(', and from ')}`;
  const advice = isStored
    ? 'Give all brokers the same copies of files, and see `config history`'
    : 'Give all brokers the same settings and files, then run `reload --all`, or store them with `config apply FILE`';
  const removalAdvice = down === undefined ? '' : `. If node ${down} will not return, run \`nodes delete ${down}\``;
  return `this broker differs from ${nodes.join(', and from ')}. ${advice}${removalAdvice}`;
}
