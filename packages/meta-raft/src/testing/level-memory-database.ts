import { MemoryLevel } from 'memory-level';
import type { LevelDatabase } from '../storage/level-database.js';

/** Opens an in-memory state database, for use as startMeta()'s `openDatabase` in simulations. */
export async function openMemoryDatabase(): Promise<LevelDatabase> {
  const db = new MemoryLevel<string, Buffer>({ keyEncoding: 'utf8', valueEncoding: 'buffer' });
  await db.open();
  return db as unknown as LevelDatabase; // both are AbstractLevel; Level only adds options
}
