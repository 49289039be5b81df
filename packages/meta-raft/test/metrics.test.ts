// Every metric is documented, and every documented metric is measured.

import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from '@jest/globals';
import type { MetricSample, MetricsRegistry } from '@robustmq/stdx/metrics';
import { startMeta } from '../src/index.js';

type Read = () => number | readonly MetricSample[];

class ReadRegistry implements MetricsRegistry {
  readonly reads = new Map<string, Read>();
  readonly observed = new Map<string, number>();

  gauge({ name }: { readonly name: string }, read: Read): void {
    this.reads.set(name, read);
  }

  counter({ name }: { readonly name: string }, read: Read): void {
    this.reads.set(name, read);
  }

  histogram({ name }: { readonly name: string }) {
    this.observed.set(name, 0);
    return { observe: () => void this.observed.set(name, (this.observed.get(name) ?? 0) + 1) };
  }

  get names(): string[] {
    return [...this.reads.keys(), ...this.observed.keys()].sort();
  }

  value(name: string): number {
    const read = this.reads.get(name)?.() ?? Number.NaN;
    return typeof read === 'number' ? read : (read[0]?.value ?? Number.NaN);
  }
}

it('the metrics of a node match docs/reference/metrics.md exactly', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'meta-metrics-'));
  const metrics = new ReadRegistry();
  const node = await startMeta({ nodeId: 1, clusterName: 'test', directory }, { metrics });
  try {
    await node.client.put('a', Buffer.from('1'));
    await node.client.get('a');
    const page = await readFile(new URL('../../../docs/reference/metrics.md', import.meta.url), 'utf8');
    const documented = [...page.matchAll(/^\| `(meta_[a-z_]+)` +\|/gm)].map(([, name = '']) => name).sort();
    expect(metrics.names).toEqual(documented);
    const values = ['meta_raft_term', 'meta_raft_leading', 'meta_keys', 'meta_raft_apply_lag', 'meta_disk_short'];
    expect(values.map((name) => metrics.value(name))).toEqual([2, 1, 1, 0, 0]);
    expect(metrics.value('meta_disk_free_bytes')).toBeGreaterThan(0);
    for (const name of ['meta_proposal_seconds', 'meta_read_barrier_seconds', 'meta_wal_sync_seconds'])
      expect(metrics.observed.get(name)).toBeGreaterThan(0);
  } finally {
    await node.close();
    await rm(directory, { recursive: true, force: true });
  }
});
