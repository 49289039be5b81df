// Describes the damage in a data directory, and the resulting data loss, for operators.

import type { LostRecords } from '@robustmq/journal-engine/client';
import type { DirectoryDamage } from './repair-directory.js';

/** The maximum number of lines of each kind. The rest are only counted. */
const SHOWN_MAX = 20;

export function describeDamage(damage: DirectoryDamage): string[] {
  const { files, lostMessages, lostChanges, lostKeys, mayLackChanges, refilled, refusal, needsRepair } = damage;
  if (files.length === 0) return ['nothing is damaged'];
  const lines = shown(files.map(({ path, why }) => `damaged: ${path}: ${why}`));
  if (refusal !== undefined) return [...lines, `this node cannot be repaired: ${refusal}`, ...replaceNodeAdvice];
  lines.push(...shown(lostMessages.map(describeLoss)));
  if (lostChanges > 0) {
    lines.push(`LOST: changes of the metadata, written within the last second: ${lostChanges}`);
    lines.push(...shown([...new Set(lostKeys.map(describeKey))].map((what) => `LOST: the last change of ${what}`)));
  }
  if (mayLackChanges)
    lines.push('PERHAPS LOST: changes of users, rules and sessions in the last second before this node stopped');
  for (const directory of refilled)
    lines.push(`${directory} begins anew: other nodes have what was there, and copy it back`);
  if (!losesData(damage)) lines.push('nothing is lost');
  if (!needsRepair) lines.push('nothing is to be repaired: the server starts, and reads around what is damaged');
  return lines;
}

export const repairPrompt = (damage: DirectoryDamage): string =>
  `type yes to ${losesData(damage) ? 'discard what is lost, and keep the rest' : 'repair'}: `;

const losesData = ({ lostMessages, lostChanges, mayLackChanges }: DirectoryDamage): boolean =>
  lostMessages.length + lostChanges > 0 || mayLackChanges;

const replaceNodeAdvice = [
  'remove it from the members on another node, and start it with an empty data_path, meta.join = true and a node_id that was never used',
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
  if (kind === 'retained') return 'changes of retained messages';
  if (kind === 'delayed') return 'delayed messages';
  if (kind === 'session-log') return 'steps of QoS 2 handshakes';
  if (kind === 'streams' && name !== undefined) return `messages of the stream ${name.replace(/^\d+-/, '')}`;
  return 'messages';
}

function describeKey(key: string): string {
  const [, , kind, name = ''] = key.split('/');
  const text = JSON.stringify(name);
  if (!key.startsWith('mqtt/')) return key;
  if (kind === 'sessions') return `the session of client ${text}`;
  if (kind === 'subs') return `the subscriptions of client ${text}`;
  if (kind === 'users') return `user ${text}`;
  if (kind === 'acl') return `the rules ${text}`;
  if (kind === 'bans') return `a ban of ${text}`;
  return key;
}
