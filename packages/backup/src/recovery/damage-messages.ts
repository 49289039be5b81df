// Describes the damage in a data directory, and the resulting data loss, for operators.

import type { LostRecords } from '@robustmq/journal-engine/client';
import type { DirectoryDamage } from '@robustmq/roles';

/** The maximum number of lines of each kind. The rest are only counted. */
const SHOWN_MAX = 20;

export function describeDamage(damage: DirectoryDamage): string[] {
  const { files, lostMessages, lostChanges, lostKeys, mayLackChanges, refilled, refusal, needsRepair } = damage;
  if (files.length === 0) return ['no damage found'];
  const lines = shown(files.map(({ path, why }) => `damaged: ${path}: ${why}`));
  if (refusal !== undefined) return [...lines, `this node cannot be repaired: ${refusal}`, ...replaceNodeAdvice];
  lines.push(...shown(lostMessages.map(describeLoss)));
  if (lostChanges > 0) {
    lines.push(`LOST: metadata changes written within the last minute: ${lostChanges}`);
    lines.push(...shown([...new Set(lostKeys.map(describeKey))].map((what) => `LOST: the last change of ${what}`)));
  }
  if (mayLackChanges)
    lines.push('POSSIBLY LOST: changes to users, rules and sessions in the last minute before this node stopped');
  for (const directory of refilled)
    lines.push(`${directory} is reset: its data will be replicated again from other nodes`);
  if (!losesData(damage)) lines.push('no data is lost');
  if (!needsRepair) lines.push('no repair is needed: the server can start, and skips the damaged data');
  return lines;
}

export const repairPrompt = (damage: DirectoryDamage): string =>
  `type yes to ${losesData(damage) ? 'discard the lost data and repair the rest' : 'repair'}: `;

const losesData = ({ lostMessages, lostChanges, mayLackChanges }: DirectoryDamage): boolean =>
  lostMessages.length + lostChanges > 0 || mayLackChanges;

const replaceNodeAdvice = [
  'remove it from the cluster on another node, then start it with an empty data_path, and --join, or an unused node_id and meta.join = true',
];

function shown(lines: readonly string[]): string[] {
  if (lines.length <= SHOWN_MAX) return [...lines];
  return [...lines.slice(0, SHOWN_MAX), `… and ${lines.length - SHOWN_MAX} more`];
}

function describeLoss({ shard, from, to, count, nearMs }: LostRecords): string {
  const many = `${count === 'most' ? 'at most ' : ''}${to - from}`;
  const when = nearMs === undefined ? '' : `, written about ${new Date(nearMs).toISOString()}`;
  return `LOST: ${describeRecords(shard)}: ${many}${when} (shard ${shard}, offsets ${from} to ${to - 1})`;
}

function describeRecords(shard: string): string {
  const [, , kind, name] = shard.split('/');
  if (kind === 'retained') return 'retained message updates';
  if (kind === 'delayed') return 'delayed messages';
  if (kind === 'session-log') return 'QoS 2 handshake records';
  if (kind === 'streams' && name !== undefined) return `messages of stream ${name.replace(/^\d+-/, '')}`;
  return 'messages';
}

function describeKey(key: string): string {
  const [, , kind, name = ''] = key.split('/');
  const text = JSON.stringify(name);
  if (!key.startsWith('mqtt/')) return key;
  if (kind === 'sessions') return `the session of client ${text}`;
  if (kind === 'subs') return `the subscriptions of client ${text}`;
  if (kind === 'users') return `user ${text}`;
  if (kind === 'acl') return `rule set ${text}`;
  if (kind === 'bans') return `a ban of ${text}`;
  return key;
}
