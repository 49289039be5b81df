import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import type { Readings } from '../../cluster/peer-sys-stats.js';
import { newConnectionCounters } from '../../connection/connection-deps.js';
import type { EngineStats } from '../../engine/contract/engine-contract.js';
import { FlushScheduler } from '../../network/buffers/flush-scheduler.js';
import type { BrokerNumbers } from './broker-stats.js';
import { SysTopics, type SysTopicsDeps } from './sys-topics.js';

function sysTopics(clock: ManualClock, engine: SysTopicsDeps['engine']): SysTopics {
  const stats = () => ({ sessions: 2, sessionsOnline: 2, messagesDelivered: 0, messagesDropped: {} }) as EngineStats;
  const numbers = {
    counters: newConnectionCounters(),
    flushScheduler: new FlushScheduler(clock),
    engine: stats,
  } as BrokerNumbers;
  return new SysTopics({ numbers, clock, engine, logger: nullLogger, version: '1', intervalMs: 10_000 });
}

it('a cluster publishes totals and per-broker topics, and removes the topics of a broker that has left', () => {
  const clock = new ManualClock();
  let others = new Map<number, Readings>([[7, { 'clients/total': 3 }]]);
  const told: Readings[] = [];
  const shown = new Map<string, string>();
  const sys = sysTopics(clock, {
    publish: async ({ topicName, payload }) => {
      shown.set(topicName, payload.toString());
    },
    peerStats: { node: 4, broadcast: (readings) => told.push(readings), byNode: () => others },
  });
  sys.start();
  const clients = () => ['broker', 'brokers/4', 'brokers/7'].map((one) => shown.get(`$SYS/${one}/clients/total`));
  expect([clients(), told[0]?.['clients/total']]).toEqual([['5', '2', '3'], 2]);
  others = new Map();
  clock.advance(10_000);
  expect(clients()).toEqual(['2', '2', '']);
  sys.close();
});

it('an unchanged value is republished only if its last publish failed', async () => {
  const clock = new ManualClock();
  let refused = 'clients/total';
  let published: string[] = [];
  const sys = sysTopics(clock, {
    publish: async ({ topicName }) => {
      published.push(topicName.slice('$SYS/broker/'.length));
      if (topicName.endsWith(refused)) throw new Error('not yet');
    },
    peerStats: undefined,
  });
  const next = async () => {
    published = [];
    await clock.advanceAndSettle('10s');
    return published.filter((name) => !name.startsWith('heap/'));
  };
  sys.start();
  expect(published).toEqual(expect.arrayContaining(['version', 'uptime', 'clients/total', 'load/sockets/1min']));
  expect(await next()).toEqual(['uptime', 'clients/total']);
  refused = 'nothing';
  expect(await next()).toEqual(['uptime', 'clients/total']);
  expect(await next()).toEqual(['uptime']);
  sys.close();
});
