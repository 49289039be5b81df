// Describes the result of a reload, and the problems that it leaves. Pure.

import type { StreamsStatus } from '@robustmq/mqtt-broker';
import type { MessageShardControl } from '@robustmq/mqtt-broker/internal';
import { type CheckResult, type LoadedConfig, overriddenSettings } from '@robustmq/node-runtime';
import type { Limit } from '@robustmq/node-runtime/internal';
import type { FileStatus } from '@robustmq/stdx/watched-files';
import { describeHeldBack } from '../settings/change-check.js';
import { isError } from '../settings/findings.js';
import { OVERRIDE_ADVICE, type ReloadPlan } from '../settings/node-settings.js';
import type { SharedSource } from '../settings/stored-settings.js';
import { describePending } from '../status/status-descriptions.js';

const MESSAGE_SHARDS_KEY = 'mqtt.cluster.message_shards';

/** The result of a reload. Settings are given as dotted keys. */
export interface Reloaded {
  readonly applied: readonly string[];
  /** Settings that were accepted, but are not in effect yet. */
  readonly pending: readonly string[];
  /** Changed settings that require a restart. */
  readonly waiting: readonly string[];
  /** Shorter time limits that wait for a confirmation. */
  readonly heldBack: readonly Limit[];
  /** Why files were not reloaded. The rest of the configuration was. */
  readonly failures: readonly string[];
  /** Newly edited settings that the stored file overrides. */
  readonly ignored: readonly string[];
  /** The result as a sentence for the operator. */
  readonly say: string;
}

export interface ChangingBroker {
  readonly streams: { readonly status: StreamsStatus };
  readonly publisherShards: Pick<MessageShardControl, 'status'>;
}

/** Says why a restart would fail, unless a file failed to reload, because that failure is already reported. */
export function describeRestart({ findings }: ReloadPlan, failures: readonly string[]): string[] {
  const error = failures.length === 0 ? findings.find(isError) : undefined;
  return error ? [`a restart would fail: ${error.message}`] : [];
}

export function checkReload(files: readonly FileStatus[], refusal: string | undefined): CheckResult {
  const failures = fileFailures(files).join('; ');
  const { unusable, expiring } = tlsProblems(files);
  const problems = [
    ...unusable,
    failures && `${failures}. Repair this before a restart`,
    refusal && `${refusal}. Correct the configuration, and reload it`,
    expiring.length > 0 && `${expiring.join('; ')}. Renew it`,
  ].filter(Boolean);
  return problems.length === 0 ? { ok: true } : { ok: true, degraded: true, detail: problems.join('. ') };
}

/** Describes the TLS files in use that make connections fail, and the others that expire soon. */
export function tlsProblems(files: readonly FileStatus[]): Record<'unusable' | 'expiring', string[]> {
  return {
    unusable: [...new Set(files.flatMap(({ problem }) => problem ?? []))],
    expiring: [...new Set(files.flatMap((one) => (one.problem === undefined && one.expiry) || []))],
  };
}

interface Sources {
  readonly own: LoadedConfig;
  readonly source: SharedSource | undefined;
  readonly loaded: LoadedConfig;
}

export function describeSources({ own, source, loaded }: Sources): string {
  const { file } = own;
  const ofNode =
    file === undefined ? 'it has no configuration file, because it was started without one' : `it read ${file}`;
  if (source === undefined) return ofNode;
  const ignored = overriddenSettings(own, loaded.config);
  const overrides = ignored.length > 0 ? `, which overrides its own ${ignored.join(', ')}` : '';
  return `${ofNode}, and has its shared settings from ${source.name}${overrides}`;
}

/** Lists each failure once, because listeners often share their files. */
export function fileFailures(files: readonly FileStatus[]): string[] {
  return [...new Set(files.flatMap(({ failure }) => failure ?? []))];
}

interface PendingChange {
  readonly setting: string;
  readonly detail: string;
}

export function pendingChanges(broker: ChangingBroker | undefined): PendingChange[] {
  const streams = broker?.streams.status.pending;
  const shards = broker?.publisherShards.status().reason;
  return [
    ...(streams === undefined ? [] : [{ setting: 'streams', detail: describePending(streams) }]),
    ...(shards === undefined ? [] : [{ setting: MESSAGE_SHARDS_KEY, detail: `: ${shards}` }]),
  ];
}

export function describeReload(
  { applied, waiting, heldBack, failures, ignored }: Omit<Reloaded, 'say' | 'pending'>,
  files: readonly string[],
  pending: readonly PendingChange[],
): string {
  const isUnchanged = [...pending, ...applied, ...files, ...failures, ...ignored].length === 0;
  return [
    failures.length + ignored.length === 0 ? 'configuration reloaded' : 'configuration partly reloaded',
    ...failures,
    ignored.length > 0 &&
      `not applied, because the stored configuration overrides it: ${ignored.join(', ')}. ${OVERRIDE_ADVICE}`,
    isUnchanged && 'no reloadable setting has changed',
    applied.length > 0 && `applied: ${applied.join(', ')}`,
    files.length > 0 && `new versions in use: ${files.join(', ')}`,
    waiting.length > 0 && `restart required: ${waiting.join(', ')}`,
    heldBack.length > 0 && describeHeldBack(heldBack),
    ...pending.map(({ setting, detail }) => `pending: ${setting}${detail}`),
  ]
    .filter(Boolean)
    .join('; ');
}
