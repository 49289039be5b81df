import { joinRecordDamage, type LoadedConfig, RuntimeError } from '@robustmq/node-runtime';

/**
 * Warns of a damaged join.json if `join` is set, because the file can then be rebuilt. Without `join` or `meta.peers`,
 * it throws, because only that file keeps the node from starting as a cluster of its own. Errors: CONFIG_INVALID.
 */
export function assertJoinRecordUsable({ config, given }: LoadedConfig, warn: (warning: string) => unknown): void {
  if (config.join === undefined && [...given.keys()].some((key) => key.startsWith('meta.peers'))) return;
  const damage = joinRecordDamage(config.data_path);
  if (damage === undefined) return;
  if (config.join === undefined) throw damagedJoinRecord(damage);
  warn(`${damage}. At startup, it is rebuilt from identity.json and the cluster`);
}

export const damagedJoinRecord = (damage: string): RuntimeError =>
  new RuntimeError(
    'CONFIG_INVALID',
    `${damage}, and it names the id and the cluster of this node. Start the node with its --join list, which rebuilds the file. Delete the file only if the node has explicit ids`,
  );
