// Chooses where a broker takes its shared settings from. Pure.
//
//   stored      the current revision, if there is one
//   inherited   the file of another broker, for a new joined broker that was given no shared settings
//   own         otherwise

import type { LoadedConfig } from '@robustmq/node-runtime';
import type { SettingsRecord } from '../node-state/settings-record.js';
import { PLUGIN_ADVICE } from './node-settings.js';
import type { OtherBrokers } from './other-brokers.js';
import { type ActiveSettings, type SharedSource, sourceOf } from './stored-settings.js';

/** What the broker's past means for its settings. */
export interface History {
  /** Whether it takes the settings of another broker's file, because it has none. */
  readonly inherits: boolean;
  /** Whether a broker of this node has served, or has a record from an earlier run. */
  readonly isEstablished: boolean;
}

/** The source that a broker should use, or why it must not serve. No source means its own settings. */
export type WantedSource = { readonly source: SharedSource | undefined } | { readonly obstacle: string };

export interface SourceInputs {
  readonly nodeId: number;
  /** Whether the node has joined with a data directory of 0.8.0 or later. */
  readonly hasJoined: boolean;
  /** This broker's record in the metadata. */
  readonly record: Pick<SettingsRecord, 'source'> | undefined;
  /** The settings of the node's own sources, and those in effect. */
  readonly own: LoadedConfig;
  readonly effective: LoadedConfig;
  readonly active: ActiveSettings;
  readonly others: Pick<OtherBrokers, 'supplies' | 'currentSupplies'>;
}

const isNew = ({ hasJoined, record }: SourceInputs): boolean => hasJoined && record?.source !== 'own';

/** Returns the history of a broker whose process has just started. */
export const historyAtStart = (inputs: SourceInputs): History => ({
  inherits: isNew(inputs) && !inputs.own.hasSharedSettings,
  isEstablished: inputs.record !== undefined,
});

export function chooseSource(history: History, inputs: SourceInputs): WantedSource {
  const { active, effective } = inputs;
  if (active.current === undefined) return chooseWithoutStored(history, inputs);
  // An established broker keeps serving, so that plug-ins can be added and removed one node at a time.
  const isGuarded = !history.isEstablished && isNew(inputs) && !effective.given.has('mqtt.plugins');
  const missing = isGuarded ? missingSupplies(inputs, 'plug-ins') : undefined;
  if (missing === undefined) return { source: sourceOf(active.current) };
  return { obstacle: `this broker accepts no clients, because it has no plug-ins, while ${missing}. ${PLUGIN_ADVICE}` };
}

/** Returns what the broker would use if no settings were stored. */
export function chooseWithoutStored(history: History, inputs: SourceInputs): WantedSource {
  const { supplied } = inputs.active;
  if (!history.inherits) return { source: undefined };
  const missing = missingSupplies(inputs);
  if (missing === undefined)
    return { source: supplied && { name: `the file of node ${supplied.nodeId}`, text: supplied.text } };
  return {
    obstacle: `this broker accepts no clients, because it was given no shared settings, while ${missing}. Store those settings with \`config apply FILE\` on any node, or restart this one with the same file (--config FILE). To serve with the defaults, give it an empty file`,
  };
}

/** Says what the files of other brokers have that a serving broker lacks. */
export function lackedWhileServing({ inherits }: History, inputs: SourceInputs): string | undefined {
  const { own, active } = inputs;
  if (active.current === undefined) return own.hasSharedSettings || inherits ? undefined : missingSupplies(inputs);
  return own.hasSharedSettings && !own.hasOnlySecrets ? undefined : missingSupplies(inputs, 'plug-ins');
}

/** Says what the files of other brokers have that this broker cannot inherit. */
function missingSupplies(
  { nodeId, active: { supplied }, others }: SourceInputs,
  only?: 'plug-ins',
): string | undefined {
  const byNode = new Map(only === undefined ? others.supplies : others.currentSupplies);
  if (supplied && supplied.supplies.length > 0 && supplied.nodeId !== nodeId)
    byNode.set(supplied.nodeId, supplied.supplies);
  const [node] = [...byNode].find(([, supplies]) => only === undefined || supplies.includes(only)) ?? [];
  if (node === undefined) return undefined;
  return `the files of other brokers, such as node ${node}, have ${only ?? [...new Set([...byNode.values()].flat())].join(', ')}`;
}
