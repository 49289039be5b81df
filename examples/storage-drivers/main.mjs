// Runs billing.mjs twice on each driver, and reopens the storage in between.

import { systemClock as clock } from 'robustmq/stdx/clock';
import { LevelShardStorage, MemoryShardStorage } from 'robustmq/storage-adapter';
import { sellAndBill } from './billing.mjs';

const drivers = {
  memory: async () => new MemoryShardStorage({ clock }),
  level: () => LevelShardStorage.open({ directory: './data' }, { clock }),
};

for (const [name, open] of Object.entries(drivers)) {
  for (const item of ['tea', 'coffee']) {
    const storage = await open();
    console.log(`${name}: ${await sellAndBill(storage, item)}`);
    await storage.close();
  }
}
