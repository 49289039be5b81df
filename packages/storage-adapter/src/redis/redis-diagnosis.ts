// Diagnoses from the INFO output why a Redis master rejects writes.

export function diagnoseRedis(info: string): string | undefined {
  const field = (name: string) => new RegExp(`^${name}:(.*?)\\r?$`, 'm').exec(info)?.[1];
  if (field('role') !== 'master') return undefined; // If the server is a replica, probe() already reports that.
  const limit = Number(field('maxmemory') ?? 0);
  // Redis does not count the buffers of replicas and of the append-only file against the limit.
  const used = Number(field('used_memory')) - Number(field('mem_not_counted_for_evict') ?? 0);
  if (limit > 0 && used > limit)
    return `Redis refuses writes, because it has reached maxmemory (${field('maxmemory_human')}). Raise maxmemory, or let subscribers consume their queued messages`;
  if (field('aof_last_write_status') === 'err')
    return 'Redis refuses writes, because it cannot write its append-only file. Free space on its disk, and check its log';
  // The field is present only if min-replicas-to-write is set.
  if (field('min_slaves_good_slaves') === '0')
    return 'Redis refuses writes, because no replica is in sync (min-replicas-to-write). Start its replicas, or lower that setting';
  return undefined;
}
