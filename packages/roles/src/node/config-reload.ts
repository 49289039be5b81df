// Reloads the configuration on SIGHUP or a dashboard request. The whole configuration is validated first; if it is
// invalid, nothing changes and the error is logged. Changed settings that require a restart are listed.

import type { StreamsStatus } from '@robustmq/mqtt-broker';
import {
  type Config,
  changedSettings,
  type LoadedConfig,
  type NodeLogger,
  type RunContext,
} from '@robustmq/node-runtime';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { describePending } from './status-descriptions.js';

const STREAMS = 'mqtt.topics.streams';

/** A component that applies new settings at runtime. */
export interface Reloadable {
  /** Dotted keys of settings or of whole tables. */
  readonly settings: readonly string[];
  /**
   * Called on every reload, even if the settings are unchanged, because the files that they name may have changed.
   * Rejects if nothing was applied.
   */
  readonly apply: (config: Config) => Promise<void>;
}

interface ReloadingNode {
  readonly config: Config;
  readonly log: NodeLogger;
  readonly context: Pick<Required<RunContext>, 'onHangUp'>;
  readonly reloadable: readonly Reloadable[];
  readonly reread: { config?: Config };
  readonly facts?: { readonly broker?: { readonly streams: { readonly status: StreamsStatus } } };
}

/** The result of a reload. Settings are given as dotted keys. */
export interface Reloaded {
  readonly applied: readonly string[];
  /** Settings that were accepted, but are not in effect yet. */
  readonly pending: readonly string[];
  /** Changed settings that require a restart. */
  readonly waiting: readonly string[];
  readonly say: string;
}

/** Reloads the configuration. `cause` is logged. */
export type Reload = (cause: string) => Promise<Reloaded>;

/**
 * Reloads the configuration on every SIGHUP. Returns a function that triggers a reload and rejects if it fails. Reloads
 * are serialized.
 */
export function reloadOnSighup(node: ReloadingNode, load: () => LoadedConfig): Reload {
  let reading: Promise<unknown> = Promise.resolve();
  const readOnce = async (cause: string): Promise<Reloaded> => {
    const { config } = load(); // throws before anything has changed
    for (const { apply } of node.reloadable) await apply(config);
    const { config: before = node.config } = node.reread;
    const streamChange = node.facts?.broker?.streams.status.pending;
    const pending = streamChange === undefined ? [] : [STREAMS];
    const applied = changedSettings(before, config).filter((key) => isReloadable(node, key) && !pending.includes(key));
    const waiting = changedSettings(node.config, config).filter((key) => !isReloadable(node, key));
    node.reread.config = config;
    const say = describe(applied, waiting, streamChange);
    node.log.setLevel('info'); // the result is logged regardless of the old and new levels
    node.log.info({ applied, pending, waiting }, `${cause}: ${say}`);
    node.log.setLevel(config.log.level);
    return { applied, pending, waiting, say };
  };
  const reload: Reload = (cause) => {
    const done = reading.then(() => readOnce(cause));
    reading = done.catch((error: unknown) => {
      node.log.error(`${cause}: the configuration was not reloaded: ${errorMessage(error)}`);
    });
    return done;
  };
  node.context.onHangUp(() => void reload('SIGHUP').catch(() => undefined)); // already logged
  return reload;
}

function isReloadable({ reloadable }: ReloadingNode, key: string): boolean {
  return (
    key === 'log.level' ||
    reloadable.some(({ settings }) => settings.some((one) => key === one || key.startsWith(`${one}.`)))
  );
}

function describe(applied: readonly string[], waiting: readonly string[], pending: StreamsStatus['pending']): string {
  return [
    'configuration reloaded',
    applied.length > 0 ? `applied: ${applied.join(', ')}` : !pending && 'no reloadable setting has changed',
    waiting.length > 0 && `restart required: ${waiting.join(', ')}`,
    pending && `pending: ${STREAMS}${describePending(pending)}`,
  ]
    .filter(Boolean)
    .join('; ');
}
