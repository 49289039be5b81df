import { expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import type { MemoryPressure } from '@robustmq/mqtt-broker';
import { Health } from '@robustmq/node-runtime';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { forgetNode } from '../node-table/expected-nodes.js';
import { readNodeRows } from '../node-table/node-table.js';
import { healthProblems } from './health-problems.js';
import { MemoryAlarms } from './memory-alarms.js';

it.each(['has restarted with enough memory', 'is forgotten'])(
  'An alarm outlasts a crash, until its node %s',
  async (end) => {
    const clock = new ManualClock();
    const meta = createMemoryMeta({ clock });
    let isLoading = true;
    const running = new Set<MemoryAlarms>();
    const start = async (nodeId: number, pressure: MemoryPressure) => {
      const health = new Health({ checks: [], clock });
      const alarms = new MemoryAlarms({
        nodeId,
        meta,
        health,
        log: nullLogger,
        localPressure: () => pressure,
        isLoading: () => isLoading,
      });
      await meta.put(`expected-nodes/${nodeId}`, '{"roles":[]}');
      running.add(alarms);
      return { health, alarms };
    };
    const [full, broker] = [await start(1, 'critical'), await start(2, 'normal')];
    const seen = async () => {
      for (const alarms of [...running, ...running]) {
        alarms.update(await readNodeRows(meta));
        await alarms.store();
      }
      return [broker.alarms.pressure(), ...healthProblems(await broker.health.report())];
    };
    const alarm = ['high', expect.stringContaining('node 1 is low on memory')];
    expect(await seen()).toEqual(alarm);
    running.delete(full.alarms);
    if (end !== 'is forgotten') await start(1, 'normal');
    expect(await seen()).toEqual(alarm);
    isLoading = false;
    if (end === 'is forgotten') await forgetNode(meta, 1);
    expect(await seen()).toEqual(['normal']);
  },
);
