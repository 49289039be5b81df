// Finds the errors and warnings in the settings of bridges, without connecting.

import { type Config, RuntimeError } from '@robustmq/node-runtime';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { readTlsFiles, type TlsFiles } from '@robustmq/stdx/tls-files';
import { hasBridges } from '../settings/options/queues-and-streams.js';

/**
 * Validates the bridge settings without connecting. `withheld` names the bridges for which this node lacks a secret or
 * a file; only their routes are checked. Errors: CONFIG_INVALID.
 */
export async function checkBridges(config: Config, withheld?: ReadonlyMap<string, string>): Promise<void> {
  if (!hasBridges(config)) return;
  const { checkBridge } = await import('@robustmq/bridges');
  const streams = Object.values(config.streams).map(({ filter }) => filter);
  for (const [name, settings] of Object.entries(config.bridges)) {
    try {
      checkBridge(withheld?.has(name) ? { ...settings, url: [] } : settings, streams);
    } catch (error) {
      throw new RuntimeError('CONFIG_INVALID', `bridges.${name}: ${errorMessage(error)}`, { cause: error });
    }
  }
}

/** Characters that are not allowed in a header value (RFC 9110, section 5.5). */
const NOT_IN_HEADER = /[^\t -~\x80-\xff]/;

/**
 * Returns warnings for ambiguous or unreachable routes and for unusable TLS files. Such files do not prevent startup,
 * because they are read again for each connection. Invalid routes are reported by checkBridges().
 */
export async function bridgeWarnings({ bridges }: Pick<Config, 'bridges'>): Promise<readonly string[]> {
  const warnings: string[] = [];
  for (const [name, settings] of Object.entries(bridges)) {
    const { columnWarnings, TopicRoutes } = await import('@robustmq/bridges');
    warnings.push(...columnWarnings(settings.columns).map((warning) => `bridges.${name}.columns.${warning}`));
    for (const [header, value] of Object.entries(settings.headers))
      if (NOT_IN_HEADER.test(value))
        warnings.push(
          `bridges.${name}.headers.${header} has a line break, a control character or a character outside Latin-1, so no request can be sent: remove or encode it`,
        );
    for (const setting of ['notify_topic', 'notify_local_only'] as const)
      if (settings[setting] && !settings.notify)
        warnings.push(`bridges.${name}.${setting} has no effect: set notify = true, or remove it`);
    for (const direction of ['out', 'in'] as const) {
      try {
        TopicRoutes.of(settings[direction], (warning) => warnings.push(`bridges.${name}.${direction}: ${warning}`));
      } catch {}
    }
    for (const files of [settings, filesInUrl(settings.url[0])])
      await readTlsFiles(files, `bridges.${name}`).catch((error: unknown) => warnings.push(errorMessage(error)));
  }
  return warnings;
}

/** Returns the TLS files named in a PostgreSQL URL. */
export function filesInUrl(url = ''): TlsFiles {
  const query = new URLSearchParams(url.startsWith('postgres') ? url.split('?')[1] : '');
  const [ca, cert, key] = ['sslrootcert', 'sslcert', 'sslkey'].map((name) => query.get(name) ?? undefined);
  return { ca, cert, key };
}
