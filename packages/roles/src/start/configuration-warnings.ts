// Settings that are in force, and probably do not do what their author intended. A start and `config check` report the
// same ones.

import type { CheckResult, Config } from '@robustmq/node-runtime';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { readTlsFiles, type TlsFiles } from '@robustmq/stdx/tls-files';
import type { Node } from '../node/node.js';

/** What a field value cannot contain (RFC 9110, section 5.5). */
const NOT_IN_HEADER = /[^\t -~\x80-\xff]/;

/**
 * Returns a sentence for each route that is ambiguous or never applies, and for TLS files that cannot be used: those
 * are read at each connection, so they do not stop a start. Invalid routes are left to checkBridges().
 */
export async function bridgeWarnings({ bridges }: Pick<Config, 'bridges'>): Promise<readonly string[]> {
  const warnings: string[] = [];
  for (const [name, settings] of Object.entries(bridges)) {
    const { columnWarnings, Routes } = await import('@robustmq/bridges');
    warnings.push(...columnWarnings(settings.columns).map((warning) => `bridges.${name}.columns.${warning}`));
    for (const [header, value] of Object.entries(settings.headers))
      if (NOT_IN_HEADER.test(value))
        warnings.push(
          `bridges.${name}.headers.${header} has a line break, a control character or a character outside Latin-1, so no request can be sent: remove or encode it`,
        );
    for (const direction of ['out', 'in'] as const) {
      try {
        Routes.of(settings[direction], (warning) => warnings.push(`bridges.${name}.${direction}: ${warning}`));
      } catch {}
    }
    for (const files of [settings, filesInUrl(settings.url[0])])
      await readTlsFiles(files, `bridges.${name}`).catch((error: unknown) => warnings.push(errorMessage(error)));
  }
  return warnings;
}

/** The TLS files that the URL of a PostgreSQL server names. */
export function filesInUrl(url = ''): TlsFiles {
  const query = new URLSearchParams(url.startsWith('postgres') ? url.split('?')[1] : '');
  const [ca, cert, key] = ['sslrootcert', 'sslcert', 'sslkey'].map((name) => query.get(name) ?? undefined);
  return { ca, cert, key };
}

/** Logs the warnings of bridges, and reports them in `status`. Returns the receiver for those of the broker. */
export async function reportWarnings({
  app,
  config,
  loaded,
  log,
  health,
}: Pick<Node, 'app' | 'config' | 'loaded' | 'log' | 'health'>): Promise<(ofBroker: readonly string[]) => void> {
  const ofBridges = await bridgeWarnings(config);
  for (const warning of ofBridges) log.warn(warning);
  const ofNode = ofBridges.length + (loaded.warnings?.length ?? 0);
  let count = ofNode;
  health.bind('configuration', () => warningsCheck(count, app.name));
  return (ofBroker) => {
    count = ofNode + ofBroker.length;
  };
}

/** Only counts the warnings: health needs no login, and they quote access rules. */
function warningsCheck(count: number, program: string): CheckResult {
  if (count === 0) return { ok: true };
  const [warnings, them] = count === 1 ? ['1 warning', 'it'] : [`${count} warnings`, 'them'];
  const detail = `${warnings} about settings or access rules that may not work as intended: the log and \`${program} config check\` name ${them}`;
  return { ok: true, detail };
}
