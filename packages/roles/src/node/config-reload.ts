// Reloads the configuration on SIGHUP or a dashboard request. The whole configuration is validated first; if it is
// invalid, nothing changes and the error is logged. Changed settings that require a restart are listed. A failed
// reload, a file that cannot be loaded and an expiring certificate are health problems until they are repaired.

import type { MessageShardControl, StreamsStatus } from '@robustmq/mqtt-broker';
import {
  type Config,
  changedSettings,
  type Health,
  type LoadedConfig,
  type NodeLogger,
  type RunContext,
  type SettingForm,
  settingKey,
} from '@robustmq/node-runtime';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { SerialQueue } from '@robustmq/stdx/serial-queue';
import type { FileStatus } from '@robustmq/stdx/watched-files';
import { describePending } from '../status/status-descriptions.js';

const SHARDS = 'mqtt.cluster.message_shards';

/** A component that applies new settings at runtime. */
export interface Reloadable {
  /** Dotted keys of settings or of whole tables. */
  readonly settings: readonly string[];
  /**
   * Called on every reload, even if the settings are unchanged, because the files that they name may have changed.
   * Rejects if nothing was applied.
   */
  readonly apply?: (config: Config) => Promise<void>;
  /** Rejects if the settings are invalid. It changes nothing, and precedes every `apply`. */
  readonly validate?: (config: Config) => Promise<void>;
  /** The files that the component reloads, in `apply` and by polling. */
  readonly files?: () => readonly FileStatus[];
}

interface ReloadingNode {
  readonly config: Config;
  readonly loaded?: Pick<LoadedConfig, 'form'>;
  readonly log: NodeLogger;
  readonly health: Pick<Health, 'bind'>;
  readonly context: Pick<Required<RunContext>, 'onHangUp'>;
  readonly reloadable: readonly Reloadable[];
  readonly reread: { config?: Config; warnings?: readonly string[] };
  readonly facts: { readonly brokerInstance?: ReloadingBroker | undefined };
}

interface ReloadingBroker {
  readonly reloadable: readonly Reloadable[];
  readonly serving: { readonly broker: ChangingBroker } | undefined;
}

interface ChangingBroker {
  readonly streams: { readonly status: StreamsStatus };
  readonly publisherShards: Pick<MessageShardControl, 'status'>;
}

/** The result of a reload. Settings are given as dotted keys. */
export interface Reloaded {
  readonly applied: readonly string[];
  /** Settings that were accepted, but are not in effect yet. */
  readonly pending: readonly string[];
  /** Changed settings that require a restart. */
  readonly waiting: readonly string[];
  /** Why files were not reloaded. The rest of the configuration was. */
  readonly failures: readonly string[];
  readonly say: string;
}

export interface Reload {
  /** Reloads the configuration. `cause` is logged. */
  (cause: string): Promise<Reloaded>;
  /** Returns what a reload would apply, and rejects if it would be refused. */
  preview(): Promise<Pick<Reloaded, 'applied' | 'waiting'> & { readonly config: Config }>;
}

/**
 * Reloads the configuration on every SIGHUP. Returns a function that triggers a reload and rejects if it fails. Reloads
 * are serialized.
 */
export function reloadOnSighup(node: ReloadingNode, load: () => LoadedConfig): Reload {
  const reloads = new SerialQueue();
  let refusal: string | undefined;
  // A file whose last table was removed has no form of its own.
  let lastForm = node.loaded?.form ?? 'earlier';
  node.health.bind('reload', () => {
    const [failure, ...more] = fileFailures(node);
    if (failure !== undefined)
      return { ok: true, degraded: true, detail: `${[failure, ...more].join('; ')}. Repair this before a restart` };
    if (refusal !== undefined)
      return { ok: true, degraded: true, detail: `${refusal}. Correct the configuration, and reload it` };
    const expiring = [...new Set(filesOf(node).flatMap(({ expiry }) => expiry ?? []))].join('; ');
    if (expiring === '') return { ok: true };
    return { ok: true, degraded: true, detail: `${expiring}. Renew it` };
  });
  const preview = async () => {
    const { config, form = lastForm, warnings = [] } = load();
    for (const { validate } of componentsOf(node)) await validate?.(config);
    const before = node.reread.config ?? node.config;
    const reloadable = changedSettings(before, config, form).filter((key) => isReloadable(node, key));
    const applied = [...new Set(reloadable.map((key) => wholeBridge(key, [before, config])))];
    const waiting = changedSettings(node.config, config, form).filter((key) => !isReloadable(node, key));
    return { config, form, warnings, applied, waiting };
  };
  const readOnce = async (cause: string): Promise<Reloaded> => {
    const { config, form, warnings, ...changed } = await preview(); // throws before anything has changed
    for (const { apply } of componentsOf(node)) await apply?.(config);
    const changes = pendingChanges(node.facts.brokerInstance?.serving?.broker, form);
    const pending = changes.map(({ setting }) => setting);
    const applied = changed.applied.filter((key) => !pending.some((one) => isWithin(key, one)));
    const { waiting } = changed;
    node.reread.config = config;
    node.reread.warnings = warnings;
    refusal = undefined;
    lastForm = form;
    for (const warning of warnings) node.log.warn(warning);
    const files = [...new Set(filesOf(node).flatMap((one) => one.takeReloaded()))];
    const failures = fileFailures(node);
    const say = describe({ applied, waiting, failures }, files, changes);
    node.log.setLevel('info'); // the result is logged regardless of the old and new levels
    node.log[failures.length === 0 ? 'info' : 'error']({ applied, pending, waiting }, `${cause}: ${say}`);
    node.log.setLevel(config.log.level);
    return { applied, pending, waiting, failures, say };
  };
  const reload = (cause: string): Promise<Reloaded> => {
    const done = reloads.run(() => readOnce(cause));
    done.catch((error: unknown) => {
      refusal = `the configuration was not reloaded: ${errorMessage(error)}`;
      node.log.error(`${cause}: ${refusal}`);
    });
    return done;
  };
  node.context.onHangUp(() => void reload('SIGHUP').catch(() => undefined)); // already logged
  return Object.assign(reload, { preview });
}

/** Names a bridge that is added or removed, instead of each of its settings. */
function wholeBridge(key: string, configs: readonly Config[]): string {
  const [table, name = ''] = key.split('.');
  return table === 'bridges' && configs.some(({ bridges }) => !Object.hasOwn(bridges, name)) ? `bridges.${name}` : key;
}

const componentsOf = ({ reloadable, facts }: ReloadingNode): Reloadable[] => [
  ...reloadable,
  ...(facts.brokerInstance?.reloadable ?? []),
];

/** Whether the key is this setting, or a part of this table, in either form. */
const isWithin = (key: string, setting: string): boolean =>
  `${settingKey(key, 'current')}.`.startsWith(`${settingKey(setting, 'current')}.`);

function isReloadable(node: ReloadingNode, key: string): boolean {
  return key === 'log.level' || componentsOf(node).some(({ settings }) => settings.some((one) => isWithin(key, one)));
}

const filesOf = (node: ReloadingNode): FileStatus[] => componentsOf(node).flatMap(({ files }) => files?.() ?? []);

/** Lists each failure once, because listeners often share their files. */
function fileFailures(node: ReloadingNode): string[] {
  return [...new Set(filesOf(node).flatMap(({ failure }) => failure ?? []))];
}

interface PendingChange {
  readonly setting: string;
  readonly detail: string;
}

function pendingChanges(broker: ChangingBroker | undefined, form: SettingForm): PendingChange[] {
  const streams = broker?.streams.status.pending;
  const shards = broker?.publisherShards.status().reason;
  return [
    ...(streams === undefined ? [] : [{ setting: settingKey('streams', form), detail: describePending(streams) }]),
    ...(shards === undefined ? [] : [{ setting: SHARDS, detail: `: ${shards}` }]),
  ];
}

function describe(
  { applied, waiting, failures }: Omit<Reloaded, 'say' | 'pending'>,
  files: readonly string[],
  pending: readonly PendingChange[],
): string {
  const isUnchanged = [...pending, ...applied, ...files, ...failures].length === 0;
  return [
    failures.length === 0 ? 'configuration reloaded' : 'configuration partly reloaded',
    ...failures,
    isUnchanged && 'no reloadable setting has changed',
    applied.length > 0 && `applied: ${applied.join(', ')}`,
    files.length > 0 && `new versions in use: ${files.join(', ')}`,
    waiting.length > 0 && `restart required: ${waiting.join(', ')}`,
    ...pending.map(({ setting, detail }) => `pending: ${setting}${detail}`),
  ]
    .filter(Boolean)
    .join('; ');
}
