import { readFile } from 'node:fs/promises';
import { describe, expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import type { MetricDescription, MetricsRegistry } from '@robustmq/stdx/metrics';
import { BanEnforcer } from '../../access/ban-enforcer.js';
import { registerHttpAuthorizerMetrics } from '../../access/metrics.js';
import { newConnectionCounters } from '../../connection/connection-deps.js';
import { ReadScheduler } from '../../connection/read-scheduler.js';
import { resolveFlapping } from '../../limits/flap-detector.js';
import { LimitViolationReporter } from '../../limits/limit-violation-reporter.js';
import { ProtocolChecks } from '../../limits/protocol-checks.js';
import { FlushScheduler } from '../../network/buffers/flush-scheduler.js';
import { InboundMemoryBudget } from '../../network/buffers/inbound-memory-budget.js';
import { registerProcessMetrics } from '../../network/processes/process-metrics.js';
import { ThrottleReporter } from '../../network/transport/throttle-reporter.js';
import { registerClusterMetrics } from './cluster-metrics.js';
import { registerBrokerMetrics, registerListenerMetrics, registerQuotaMetrics } from './metrics.js';
import { registerShareGroupMetrics } from './share-group-metrics.js';

describe('The metrics of the broker', () => {
  it('match the reference exactly', async () => {
    const registered: string[] = [];
    const registry: MetricsRegistry = {
      counter: ({ name }: MetricDescription) => registered.push(`${name} counter`),
      gauge: ({ name }: MetricDescription) => registered.push(`${name} gauge`),
      histogram: () => ({ observe: () => {} }),
    };
    const clock = new ManualClock();
    const meta = createMemoryMeta();
    const deps = { meta, tenant: 'default', clock, logger: nullLogger, metrics: registry };
    const bans = await BanEnforcer.open(resolveFlapping({}), deps);
    registerHttpAuthorizerMetrics(registry, {});
    registerBrokerMetrics(registry, {
      counters: newConnectionCounters(),
      flushScheduler: new FlushScheduler(clock),
      readScheduler: new ReadScheduler(clock),
      inboundMemory: new InboundMemoryBudget(clock, { bytesMax: 0, largeBytesMax: 0 }),
      limitReporter: new LimitViolationReporter(clock, nullLogger),
      checks: new ProtocolChecks({}, { clock, logger: nullLogger }),
      connections: () => 0,
      connectionsRejected: () => 0,
      engine: () => {
        throw new RangeError('nothing is read before somebody scrapes');
      },
    });
    registerListenerMetrics(registry, [], new ThrottleReporter(nullLogger));
    registerQuotaMetrics(registry, { counts: () => [] } as never);
    registerClusterMetrics(registry, () => undefined);
    registerProcessMetrics(registry, () => []);
    registerShareGroupMetrics(registry, { measurePeriodically: async () => {} } as never);
    bans.close();
    const text = await readFile(new URL('../../../../../docs/reference/metrics.md', import.meta.url), 'utf8');
    const documented = [...text.matchAll(/^\| `(mqtt_\w+)` +\| (\w+) +\|/gm)].map(
      ([, name, type]) => `${name} ${type}`,
    );
    expect(documented.toSorted()).toEqual(registered.toSorted());
  });

  it('identify another broker by the label peer, because the label node identifies the reporter', () => {
    const samples = new Map<string, unknown>();
    const gauge: MetricsRegistry['gauge'] = ({ name }, read) => samples.set(name, read());
    const peers = [{ node: 2, isHeard: true, isImpaired: false, unconfirmedBytes: 7 }];
    const sessions = { given: 0, taken: 0, adopted: 0 };
    const waiting = { messages: 0, filters: 0, sessions: 0 };
    const numbers = { peers, sessions, waiting, messagesSent: 0, messagesReceived: 0 };
    registerClusterMetrics({ gauge, counter: () => {}, histogram: () => ({ observe: () => {} }) }, () => numbers);
    expect(samples.get('mqtt_cluster_heard')).toEqual([{ labels: { peer: '2' }, value: 1 }]);
    expect(samples.get('mqtt_cluster_unconfirmed_bytes')).toEqual([{ labels: { peer: '2' }, value: 7 }]);
  });
});
