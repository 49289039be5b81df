// Records a sale and bills it as a consumer group, twice on each driver. The storage is reopened in between.

import { MemoryShardStorage } from 'robustmq/storage-adapter';
import { FileStorage } from './file-storage.mjs';

const drivers = { memory: () => new MemoryShardStorage(), file: () => new FileStorage('./data') };

for (const [name, open] of Object.entries(drivers)) {
  for (const item of ['tea', 'coffee']) {
    const storage = open();
    const shard = await storage.ensureShard('sales');
    await storage.append(shard, [{ payload: item }]);

    const [committed] = await storage.committedOffsets('billing');
    const { records, next } = await storage.read(shard, { from: committed?.offset ?? 0 });
    for (const { payload, offset } of records) console.log(`${name}: billed ${payload} at offset ${offset}`);
    await storage.commitOffsets('billing', [{ shard, offset: next }]);
    await storage.close();
  }
}
