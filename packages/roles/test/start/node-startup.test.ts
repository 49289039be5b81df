// Tests the registration of a node, and the last startup step, which waits until the node is ready.

import { expect, it, jest } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import {
  createMetrics,
  Health,
  loadConfig,
  type NodeRegistration,
  StartupShutdownSequence,
} from '@robustmq/node-runtime';
import { ManualClock, systemClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import type { BrokerInstance } from '../../src/node/broker-instance.js';
import type { Node } from '../../src/node/node.js';
import { reportReady, startRegistration } from '../../src/start/registration/node-startup.js';

function createNode(): { readonly node: Node; readonly warnings: string[] } {
  const { config, ...loaded } = loadConfig({});
  const warnings: string[] = [];
  const log = { ...nullLogger, warn: (text: unknown) => void warnings.push(String(text)) };
  const node = {
    config,
    log: { ...log, child: () => log },
    clock: systemClock,
    metrics: createMetrics(),
    addresses: new Map(),
    health: new Health({ checks: [] }),
    steps: new StartupShutdownSequence({ deadlineMs: 1000 }),
    facts: {},
    app: { name: 'robust-server' },
    reloadable: [],
    roles: new Set(config.roles),
    recoveryRequested: new AbortController().signal,
    context: { stopSignal: new AbortController().signal },
    loaded: { ...loaded, config },
    disk: { open: () => Promise.reject(new Error('no disk')) },
  };
  return { node: node as unknown as Node, warnings }; // no other member is used
}

it('startup does not fail if another broker takes over before this one is ready', async () => {
  const clock = new ManualClock();
  const node = { ...createNode().node, clock };
  node.health.bind('listeners', () => ({ ok: false, reason: 'no listener is open' }));
  const registration = { update: async () => {} } as unknown as NodeRegistration;
  const refused = expect(reportReady(node, registration)).rejects.toMatchObject({ code: 'START_FAILED' });
  await clock.advanceAndSettle(31_000);
  await refused;
  node.health.standBy('another broker has taken over');
  await reportReady(node, registration);
});

it('a member of a cluster waits for a failing health check without a limit, and names it', async () => {
  const clock = new ManualClock();
  const node = { ...createNode().node, clock };
  node.steps.hasDeadline = false;
  let isElected = false;
  node.health.bind('metadata', () => (isElected ? { ok: true } : { ok: false, reason: 'no leader is known' }));
  const ready = reportReady(node, { update: async () => {} } as unknown as NodeRegistration).then(() => 'ready');
  expect(await Promise.race([ready, clock.advanceAndSettle(90_000)])).toBeUndefined();
  expect(node.steps.waitingFor).toBe('metadata: no leader is known');
  isElected = true;
  await clock.advanceAndSettle(1_000);
  expect(await ready).toBe('ready');
});

it('waits while the other nodes hold an election', async () => {
  const clock = new ManualClock();
  const { node: base, warnings } = createNode();
  const node = { ...base, clock };
  let isElected = false;
  node.health.bind('metadata', () => (isElected ? { ok: true } : { ok: false, reason: 'no leader is known' }));
  const ready = reportReady(node, { update: async () => {} } as unknown as NodeRegistration);
  const state = () => Promise.race([ready.then(() => 'ready'), clock.advanceAndSettle(1_000).then(() => 'waiting')]);
  expect(await state()).toBe('waiting');
  isElected = true;
  expect(await state()).toBe('ready');
  expect(warnings).toEqual([]);
});

it('stops waiting for readiness when the node is told to stop', async () => {
  const clock = new ManualClock();
  const stop = new AbortController();
  const base = createNode().node;
  const node = { ...base, clock, context: { ...base.context, stopSignal: stop.signal } };
  node.health.bind('metadata', () => ({ ok: false, reason: 'no leader is known' }));
  const ready = reportReady(node, { update: async () => {} } as unknown as NodeRegistration).catch((error) => error);
  stop.abort('SIGTERM');
  await clock.advanceAndSettle(1_000);
  expect(await Promise.race([ready, 'still waiting'])).toBe('SIGTERM');
});

it('startup does not fail if a busy machine does not respond in time', async () => {
  const clock = new ManualClock();
  const { node, warnings } = createNode();
  const busy = { ...node, clock, health: new Health({ checks: [], clock }) };
  busy.health.bind('storage', () => new Promise(() => {}));
  const ready = reportReady(busy, { update: async () => {} } as unknown as NodeRegistration);
  await clock.advanceAndSettle(35_000);
  await ready;
  expect(warnings).toEqual(['started but not ready, until this is resolved: storage: no response within 1000 ms']);
});

function instanceWith(clients: () => number): BrokerInstance {
  const stats = Object.defineProperty({}, 'sessionsOnline', { get: clients });
  return { addresses: new Map(), serving: { broker: { stats } } } as unknown as BrokerInstance; // no other member is used
}

it('counts only the clients of the current broker instance', async () => {
  const clock = new ManualClock();
  const node = { ...createNode().node, clock, recoveryRequested: new AbortController().signal };
  const [first, next] = [jest.fn(() => 0), jest.fn(() => 0)];
  node.facts.brokerInstance = instanceWith(first);
  node.health.standBy('another broker has taken over');
  await reportReady(node, { update: async () => {} } as unknown as NodeRegistration);
  first.mockClear();
  node.facts.brokerInstance = instanceWith(next);
  await clock.advanceAndSettle(1_000);
  expect(first).not.toHaveBeenCalled();
  expect(next).toHaveBeenCalled();
});

it('a failed standby is reported by the active broker and by another standby, with the count of the journal', async () => {
  const clock = new ManualClock();
  const meta = createMemoryMeta({ clock });
  const journal = { underReplicated: 0, underReplicatedSegments: () => journal.underReplicated };
  const start = async (id: number) => {
    const [base, stop, connection] = [createNode().node, new AbortController(), meta.connect()];
    const node = {
      ...base,
      clock,
      config: { ...base.config, node_id: id },
      roles: new Set(['broker']),
      directory: { id: `disk-${id}` },
      app: { name: 'broker-only', version: '1' },
      context: { stopSignal: stop.signal },
    } as unknown as Node; // no other member is used
    const status = { members: () => undefined, removedMembers: () => [], disks: () => [] };
    await startRegistration(
      node,
      { client: connection, clientOf: () => connection, status },
      {
        signal: stop.signal,
        journal: id === 1 ? (journal as never) : undefined,
      },
    );
    if (id !== 1) node.health.standBy('node 1 is the broker');
    const kill = () => {
      stop.abort();
      return connection.close();
    };
    return { health: node.health, kill };
  };
  const [active, standby, victim] = [await start(1), await start(2), await start(3)];
  await victim.kill();
  journal.underReplicated = 2;
  for (let second = 0; second < 30; second++) await clock.advanceAndSettle(1_000);
  const detail = 'node 3 is unreachable; 2 segments are under-replicated. Start or replace the missing node';
  const checks = { cluster: { degraded: true, detail } };
  expect(await active.health.report()).toMatchObject({ status: 'ready', checks });
  expect(await standby.health.report()).toMatchObject({ status: 'standing by', checks });
  await Promise.all([active.kill(), standby.kill()]);
});
