// A metadata service for a process that gets killed. The real state is in memory, and is rebuilt from a request log.
// Each request is logged before it is applied, and kill -9 loses nothing that was passed to write().

import fs from 'node:fs';
import type { MetaClient, TransactionInput } from '@robustmq/meta-raft/client';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';

/** Opens or creates the log. The client's clock never advances, so that a replay yields the same state. */
export async function openFileMeta(path: string): Promise<MetaClient> {
  const memory = createMemoryMeta({ clock: new ManualClock() });
  const lines = fs.existsSync(path) ? fs.readFileSync(path, 'utf8').split('\n') : [];
  // written below
  for (const line of lines.slice(0, -1)) await memory.transact(JSON.parse(line, reviveBytes) as TransactionInput);
  const file = fs.openSync(path, 'a');
  const logged = async (transaction: TransactionInput) => {
    fs.writeSync(file, `${JSON.stringify(transaction)}\n`);
    return await memory.transact(transaction);
  };
  const one = (operation: TransactionInput['then'][number]) => logged({ when: [], then: [operation] });
  return {
    get: (key, options) => memory.get(key, options),
    range: (selector, options) => memory.range(selector, options),
    put: async (key, value) => ({ revision: (await one({ put: { key, value } })).revision }),
    delete: async (selector) => ({ revision: (await one({ delete: selector })).revision, deleted: 0 }),
    transact: logged,
    grantLease: (ttlMs) => memory.grantLease(ttlMs),
    keepLeaseAlive: (id) => memory.keepLeaseAlive(id),
    revokeLease: (id) => memory.revokeLease(id),
    watch: (selector, options) => memory.watch(selector, options),
    close: async () => {
      fs.closeSync(file);
      await memory.close();
    },
  };
}

/** Buffers are serialized as {type: 'Buffer', data: [...]}. */
function reviveBytes(_key: string, value: unknown): unknown {
  const { type, data } = (value ?? {}) as { type?: unknown; data?: unknown }; // any JSON value
  return type === 'Buffer' && Array.isArray(data) ? Buffer.from(data) : value;
}
