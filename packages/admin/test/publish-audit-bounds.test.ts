// Each HTTP publish writes an audit entry. Long entries reach the limits that a million short ones would.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from '@jest/globals';
import { startMeta } from '@robustmq/meta-raft';
import { createMetrics } from '@robustmq/node-runtime';
import { MiB } from '@robustmq/stdx/byte-size';
import { systemClock } from '@robustmq/stdx/clock';
import { AuditLog } from '../src/operations/audit-log.js';

it('the keys, the history and the Raft log of audited publishes stop growing', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'audit-'));
  const metrics = createMetrics();
  const meta = await startMeta({ directory, historyBytesMax: 16 * MiB }, { metrics });
  const gauge = async (name: string) => Number(new RegExp(`^${name}\\S* (.*)$`, 'm').exec(await metrics.expose())?.[1]);
  try {
    const log = new AuditLog(meta.client, systemClock);
    for (let round = 0; round < 20; round++) {
      const entries = Array.from({ length: 1000 }, (_, index) => `${round} ${index} `.padEnd(1000, 'x'));
      await Promise.all(entries.map((what) => log.add({ who: 'ann', from: 'host', what }, 'publish')));
      expect(await gauge('meta_keys')).toBeLessThan(1200);
      expect(await gauge('meta_raft_log_bytes')).toBeLessThan(16 * MiB);
    }
    expect(await gauge('meta_compacted_revision')).toBeGreaterThan((await gauge('meta_revision')) / 2);
  } finally {
    await meta.close();
    await rm(directory, { recursive: true });
  }
});
