// Chooses where a broker takes its shared settings from. Pure.
//
//   stored      the current revision, if there is one
//   inherited   the file of another broker, for a new joined broker that was given no shared settings
//   own         otherwise
//
// A new broker that lacks a protection of the others' files has no source, and accepts no clients. An established one
// keeps serving, so that files can be changed one node at a time.

import type { LoadedConfig } from '@robustmq/node-runtime';
import type { SettingsRecord } from '../node-state/settings-record.js';
import type { OtherBrokers } from './other-brokers.js';
import { lackedBy, waiversOf } from './protections.js';
import { type ActiveSettings, type SharedSource, sourceOf } from './stored-settings.js';

/** The facts from a broker's earlier runs that affect the choice. */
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
  /** Whether the node has joined, and its data directory has `inherits`. */
  readonly hasJoined: boolean;
  /** This broker's record in the metadata. */
  readonly record: Pick<SettingsRecord, 'source'> | undefined;
  /** The settings of the node's own sources, and those in effect. */
  readonly own: LoadedConfig;
  readonly effective: LoadedConfig;
  /** The shared settings that the metadata holds. */
  readonly active: ActiveSettings;
  readonly others: Pick<OtherBrokers, 'supplies' | 'currentSupplies' | 'recorded'>;
}

/** Whether the node has joined its cluster, and has no record of a broker that used its own settings. */
const isNew = ({ hasJoined, record }: SourceInputs): boolean => hasJoined && record?.source !== 'own';

/** Returns the history of a broker whose process has just started. */
export const historyAtStart = (inputs: SourceInputs): History => ({
  inherits: isNew(inputs) && !inputs.own.hasSharedSettings,
  isEstablished: inputs.record !== undefined,
});

export function chooseSource(history: History, inputs: SourceInputs): WantedSource {
  const { current } = inputs.active;
  if (current === undefined) return chooseWithoutStored(history, inputs);
  const lack = mustHaveProtections(history, inputs) ? lackedPlugins(inputs.effective, inputs) : undefined;
  if (lack === undefined) return { source: sourceOf(current) };
  return {
    obstacle: `this broker accepts no clients, because it has no plug-ins, while ${describe(lack)}. ${PLUGIN_ADVICE}`,
  };
}

/** Returns what the broker would use if no settings were stored. */
export function chooseWithoutStored(history: History, inputs: SourceInputs): WantedSource {
  const { supplied } = inputs.active;
  if (history.inherits) {
    const lack = lackedWithoutFile(inputs);
    if (lack === undefined)
      return { source: supplied && { name: `the file of node ${supplied.nodeId}`, text: supplied.text } };
    return {
      obstacle: `this broker accepts no clients, because it was given no shared settings, while ${describe(lack)}. Store those settings with \`config apply FILE\` on any node, or restart this one with the same file (--config FILE). To serve with the defaults, give it an empty file`,
    };
  }
  // A login or a plug-in that a reload has read is not in effect until the restart.
  const lack = mustHaveProtections(history, inputs)
    ? (lackedByFile(inputs.own, inputs) ?? lackedByFile(inputs.effective, inputs))
    : undefined;
  if (lack === undefined) return { source: undefined };
  return { obstacle: `this broker accepts no clients, because ${describe(lack)} that it lacks. ${adviceFor(lack)}` };
}

/** Describes the protections of other brokers' files that a serving broker lacks, and the remedy. */
export function lackedWhileServing({ inherits }: History, inputs: SourceInputs): string | undefined {
  const { own, active } = inputs;
  if (active.current !== undefined) {
    const lack = own.hasEmptyFile ? undefined : lackedPlugins(own, inputs);
    return lack && `this broker serves without plug-ins, although ${describe(lack)}. ${PLUGIN_ADVICE}`;
  }
  if (inherits) return undefined;
  const lack = own.hasSharedSettings ? lackedByFile(own, inputs) : lackedWithoutFile(inputs);
  const what = own.hasSharedSettings ? lack?.protections.join(', ') : 'shared settings';
  return lack && `this broker serves without ${what}, although ${describe(lack)}. ${adviceFor(lack)}`;
}

/** Whether the broker must refuse clients while it lacks a protection (protections.ts) of another broker's file. */
const mustHaveProtections = ({ isEstablished }: History, inputs: SourceInputs): boolean =>
  !isEstablished && isNew(inputs);

/** The protections that a broker lacks, and one of the nodes that have some of them. */
interface Lack {
  readonly node: number;
  readonly protections: readonly string[];
}

/** The protections of each file, by node. */
type Supplies = ReadonlyMap<number, readonly string[]>;

function lackAmong(
  supplies: Supplies,
  lackedOf: (names: readonly string[], node: number) => readonly string[],
): Lack | undefined {
  const lacks = Array.from(supplies, ([node, names]) => ({ node, protections: lackedOf(names, node) }));
  const first = lacks.find(({ protections }) => protections.length > 0);
  return first && { node: first.node, protections: [...new Set(lacks.flatMap(({ protections }) => protections))] };
}

/**
 * Adds the protections of the file that a broker loaded most recently. They are stored separately, so they still count
 * after the cluster has forgotten that broker.
 */
function withLastFile(supplies: Supplies, { nodeId, active: { supplied } }: SourceInputs): Supplies {
  if (supplied === undefined || supplied.supplies.length === 0 || supplied.nodeId === nodeId) return supplies;
  return new Map(supplies).set(supplied.nodeId, supplied.supplies);
}

const lackedWithoutFile = (inputs: SourceInputs): Lack | undefined =>
  lackAmong(withLastFile(inputs.others.supplies, inputs), (names) => names);

const lackedPlugins = (loaded: LoadedConfig, inputs: SourceInputs): Lack | undefined =>
  lackAmong(withLastFile(inputs.others.currentSupplies, inputs), (names) =>
    lackedBy(loaded, names).filter((name) => name === 'plug-ins'),
  );

/** The files of former and forgotten brokers count only until a current one has a file, because they never change. */
function lackedByFile(loaded: LoadedConfig, inputs: SourceInputs): Lack | undefined {
  const { recorded, supplies, currentSupplies } = inputs.others;
  const { supplied } = inputs.active;
  if (inputs.own.hasEmptyFile) return undefined;
  const files = recorded.some(({ settings }) => settings.hasFile) ? currentSupplies : withLastFile(supplies, inputs);
  return lackAmong(files, (names, node) => {
    const record = recorded.find(({ id }) => id === node)?.settings;
    const ofLastFile = supplied?.nodeId === node ? supplied.digests : undefined;
    return lackedBy(loaded, names, record?.source === 'own' ? record.digests : ofLastFile);
  });
}

const describe = ({ node, protections }: Lack): string =>
  `the files of other brokers, such as node ${node}, have ${protections.join(', ')}`;

const adviceFor = ({ protections }: Lack): string =>
  `Store the settings with \`config apply FILE\`, or restart this node with the same file. To keep the difference, set ${waiversOf(protections)} in its file`;

const PLUGIN_ADVICE =
  'Plug-ins are not stored, so restart this node with the same mqtt.plugins. To serve without them, set mqtt.plugins = [] in its file';
