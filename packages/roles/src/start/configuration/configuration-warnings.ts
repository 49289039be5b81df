// Warnings for valid settings that probably do not work as intended. Startup and `config check` report the same
// warnings.

import type { CheckResult, Config } from '@robustmq/node-runtime';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { type Logger, nullLogger } from '@robustmq/stdx/logger';
import { readTlsFiles, type TlsFiles } from '@robustmq/stdx/tls-files';
import type { BrokerInstance } from '../../node/broker-instance.js';
import type { Node } from '../../node/node.js';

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

/** Logs the bridge warnings and reports them in `status`. Returns a callback that receives the broker's warnings. */
export async function reportWarnings(
  { app, config, log, settings }: Pick<Node, 'app' | 'config' | 'log' | 'settings'>,
  { checks, reloadable }: Pick<BrokerInstance, 'checks' | 'reloadable'>,
): Promise<(brokerWarnings: readonly string[]) => void> {
  let currentBridgeWarnings: readonly string[] = [];
  const apply = async (next: Config) => {
    currentBridgeWarnings = await bridgeWarnings(next);
    for (const warning of currentBridgeWarnings) log.warn(warning);
  };
  await apply(config);
  reloadable.push({ apply });
  let brokerWarningCount = 0;
  const settingWarnings = () => settings.requested.warnings ?? [];
  checks.bind('configuration', () =>
    warningsCheck(settingWarnings().length + currentBridgeWarnings.length + brokerWarningCount, app.name),
  );
  return (brokerWarnings) => {
    brokerWarningCount = brokerWarnings.length;
  };
}

/** Reports only a count, because warnings quote access rules and the health endpoint is unauthenticated. */
function warningsCheck(count: number, program: string): CheckResult {
  if (count === 0) return { ok: true };
  const [warnings, them] = count === 1 ? ['1 warning', 'it'] : [`${count} warnings`, 'them'];
  const detail = `${warnings} about settings or access rules that may not work as intended: the log and \`${program} config check\` show ${them}`;
  return { ok: true, detail };
}

/** Returns a logger that passes on warnings and errors as plain lines. */
export function warningLogger(warn: (line: string) => unknown): Logger {
  const say = (fields: object | string, message?: string): void => {
    const details = typeof fields === 'string' ? fields : Object.values(fields).join(', ');
    warn(message === undefined ? details : `${message} (${details})`);
  };
  return { ...nullLogger, warn: say, error: say };
}
