// A producer and a consumer that know only the ShardStorage interface, not the driver.

/** Records a sale, and bills all sales since the consumer group's last commit. Returns a summary. */
export async function sellAndBill(storage, item) {
  const shard = await storage.createShard('sales', { cleanup: 'delete', retentionMs: 86_400_000 });
  await storage.append(shard, [{ payload: Buffer.from(item) }]);

  const [committed] = await storage.committedOffsets('billing');
  const from = committed?.offset ?? (await storage.describeShard(shard)).logStart;
  const { records, next } = await storage.read(shard, { from, maxRecords: 100, maxBytes: 1_000_000 });
  await storage.commitOffsets('billing', [{ shard, offset: next }]);

  return records.map(({ offset, payload }) => `billed ${payload} at offset ${offset}`).join(', ');
}
