// Warnings for valid settings that probably do not work as intended. Startup and `config check` report the same
// warnings.

import type { CheckResult, Config } from '@robustmq/node-runtime';
import type { BrokerInstance } from '../../node/broker-instance.js';
import type { Node } from '../../node/node.js';
import { bridgeWarnings } from '../../reload/bridge-checks.js';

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
