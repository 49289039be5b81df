// Refuses the settings with which a bridge reads payloads, until all nodes are upgraded. A broker of 0.15.0 cannot use a
// stored file that has them. With its own file, it would send every message whenever the bridge moves to it.

import { supportsFeature } from '@robustmq/mqtt-broker/cluster';
import { type Config, RuntimeError } from '@robustmq/node-runtime';
import { nodeList } from '@robustmq/stdx/internal/wording';
import type { NodeRow } from '../node-table/node-rows.js';

const STEP_SETTINGS = ['when', 'changed', 'schema', 'decode'] as const;

type Settings = Pick<Config, 'node_id' | 'bridges'>;
type Row = Pick<NodeRow, 'id' | 'registration' | 'settings'>;

const stepSettingOf = ({ bridges }: Settings, name: string): string | undefined =>
  STEP_SETTINGS.find((setting) => bridges[name]?.[setting] !== undefined);

const hasRecordedStep = ({ settings }: Row, name: string): boolean =>
  STEP_SETTINGS.some((setting) => settings?.digests[`bridges.${name}.${setting}`] !== undefined);

/** A node that is down is known only by the record of its broker. One without a broker reads no bridge settings. */
function isOutdated({ registration, settings }: Row): boolean {
  const record = registration ?? settings;
  return record !== undefined && !supportsFeature(record, 'payloadSteps');
}

/**
 * Only a bridge's first such setting is refused, so that an outdated node that appears later blocks no restart or reload
 * of the others. The rows are read only if `running` lacks it. Errors: CONFIG_INVALID, and those of `readRows`.
 */
export async function assertStepsSupported(
  next: Settings,
  readRows: () => readonly Row[] | Promise<readonly Row[]>,
  running?: Settings,
): Promise<void> {
  const added = Object.keys(next.bridges).filter(
    (name) => stepSettingOf(next, name) && !(running && stepSettingOf(running, name)),
  );
  if (added.length === 0) return;
  const rows = await readRows();
  const name = added.find((one) => !rows.some((row) => hasRecordedStep(row, one)));
  const outdated = rows.flatMap((row) => (row.id !== next.node_id && isOutdated(row) ? row.id : []));
  if (name === undefined || outdated.length === 0) return;
  throw new RuntimeError(
    'CONFIG_INVALID',
    `bridges.${name}.${stepSettingOf(next, name)} needs this release on all nodes, but ${nodeList(outdated)} last started with an earlier one: finish the upgrade without the setting, or remove a node that is gone with \`nodes delete\``,
  );
}
