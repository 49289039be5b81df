// Creates an engine without a broker, with defaults for what startBroker() would pass.

import { nullLogger } from '@robustmq/stdx/logger';
import { PendingCalls } from '@robustmq/stdx/pending-calls';
import type { CurrentPermissions } from '../../src/access/policy-permissions.js';
import { singleNodeCluster } from '../../src/cluster/single-node-cluster.js';
import { createEngine } from '../../src/composition-root/create-engine.js';
import type { CreateEngineDeps } from '../../src/composition-root/engine-context.js';
import { EventLog } from '../../src/diagnostics/event-log.js';
import { PacketTraces } from '../../src/diagnostics/packet-traces.js';
import type { ResolvedEngineOptions } from '../../src/engine/contract/engine-options.js';
import type { Engine } from '../../src/engine.js';
import { DeferredCalls } from '../../src/limits/deferred-calls.js';
import { LimitViolationReporter } from '../../src/limits/limit-violation-reporter.js';

type TestEngineDeps = Pick<CreateEngineDeps, 'storage' | 'meta' | 'clock'> & Partial<CreateEngineDeps>;

const NEVER_REVOKED: CurrentPermissions = {
  changes: 0,
  mayPublish: () => 'allow',
  maySubscribe: () => 'allow',
  mayRead: () => 'allow',
  readsPart: () => false,
};

export function createTestEngine(options: ResolvedEngineOptions, deps: TestEngineDeps): Promise<Engine> {
  const { meta, sessionMeta = meta, clock, logger = nullLogger, permissions = NEVER_REVOKED } = deps;
  const { traces = new PacketTraces(clock), events = new EventLog(clock, traces) } = deps;
  const { limitReporter = new LimitViolationReporter(clock, logger, events) } = deps;
  const { cluster = singleNodeCluster({ clock, logger, limitReporter }), ownership = cluster.ownershipCheck() } = deps;
  return createEngine(options, {
    calls: new PendingCalls(clock),
    deferredCalls: new DeferredCalls(clock),
    ...deps,
    sessionMeta,
    logger,
    permissions,
    traces,
    events,
    limitReporter,
    cluster,
    ownership,
  });
}
