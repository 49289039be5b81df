// Applies a shared file to the settings of a node, and finds the secrets and files that the node lacks for it.

import { type LoadedConfig, secretAdvice, withSharedFile } from '@robustmq/node-runtime';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { readTlsFiles } from '@robustmq/stdx/tls-files';
import type { SharedSource } from './stored-settings.js';

export interface ResolvedSettings {
  readonly loaded: LoadedConfig;
  /** The secrets that the node adds, by dotted key. */
  readonly secrets: readonly string[];
  /** Why the node cannot run a bridge, by its name. */
  readonly withheldBridges: ReadonlyMap<string, string>;
  /** Why the node cannot check logins or permissions. */
  readonly lacking: string | undefined;
}

const describeMissing = (keys: readonly string[]): string =>
  `it lacks ${keys.length === 1 ? 'a secret' : 'secrets'}: ${keys.map(secretAdvice).join('; ')}`;

/** Errors: CONFIG_UNREADABLE, CONFIG_INVALID. */
export async function resolveSettings(own: LoadedConfig, shared: SharedSource | undefined): Promise<ResolvedSettings> {
  const withheldBridges = new Map<string, string>();
  if (shared === undefined) return { loaded: own, secrets: [], withheldBridges, lacking: undefined };
  const { secrets, missingSecrets, ...loaded } = withSharedFile(own, shared);
  for (const [name, settings] of Object.entries(loaded.config.bridges)) {
    const missing = missingSecrets.filter((key) => key.startsWith(`bridges.${name}.`));
    if (missing.length > 0) withheldBridges.set(name, describeMissing(missing));
    else
      await readTlsFiles(settings, `bridges.${name}`).catch((error) => withheldBridges.set(name, errorMessage(error)));
  }
  const missingAccessSecrets = missingSecrets.filter((key) => !key.startsWith('bridges.'));
  return {
    loaded,
    secrets,
    withheldBridges,
    lacking: missingAccessSecrets.length > 0 ? describeMissing(missingAccessSecrets) : undefined,
  };
}
