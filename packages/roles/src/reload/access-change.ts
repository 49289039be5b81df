// A reload applies `mqtt.auth` and `mqtt.acl` together, or is refused. This file says when it is refused. Pure.

import { type Config, enabledListeners, isAmong, publicName, RuntimeError } from '@robustmq/node-runtime';
import { ACCESS_SETTINGS, type ClassifiedChange, classifyChanges } from '@robustmq/node-runtime/internal';
import { ACCESS_KEYS } from '../settings/node-settings.js';

export const accessChangeRefused = (why: string): RuntimeError =>
  new RuntimeError('CONFIG_INVALID', `the logins and access rules cannot change, because ${why}`);

const keyOf = ({ path }: ClassifiedChange): string => path.join('.');
const namesOf = (changes: readonly ClassifiedChange[]): string[] => changes.map((one) => publicName(keyOf(one)));

/** Refuses new logins or rules that may rely on a listener or a plug-in which is not in effect. */
export function assertNoRestartAwaited(before: Config, after: Config): void {
  const changes = classifyChanges(before, { config: after });
  if (!changes.some((one) => isAmong(keyOf(one), ACCESS_KEYS))) return;
  const open = enabledListeners(before.mqtt.listeners).map(({ name }) => name);
  const hasClients = ({ path: [table, part, name = ''] }: ClassifiedChange): boolean => {
    if (table === 'kafka') return (part === 'tls' ? before.kafka.tls.bind : before.kafka.bind) !== 'off';
    return part !== 'listeners' || open.includes(name);
  };
  const awaited = changes.filter(
    (one) => isAmong(keyOf(one), ACCESS_SETTINGS) && !one.row.independent?.(one) && hasClients(one),
  );
  if (awaited.length > 0)
    throw accessChangeRefused(
      `the edit of ${namesOf(awaited).join(', ')} awaits a restart. Restart this node, or undo that edit`,
    );
}
