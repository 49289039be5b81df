import type { ConnectionCounters } from '../../connection/connection-deps.js';
import type { ReadScheduler } from '../../connection/read-scheduler.js';
import type { EngineStats } from '../../engine/contract/engine-contract.js';
import type { LimitViolationReporter } from '../../limits/limit-violation-reporter.js';
import type { ProtocolChecks } from '../../limits/protocol-checks.js';
import type { FlushScheduler } from '../../network/buffers/flush-scheduler.js';
import type { InboundMemoryBudget } from '../../network/buffers/inbound-memory-budget.js';

export interface BrokerNumbers {
  readonly counters: ConnectionCounters;
  readonly flushScheduler: FlushScheduler;
  readonly readScheduler: ReadScheduler;
  readonly inboundMemory: InboundMemoryBudget;
  readonly connections: () => number;
  readonly connectionsRejected: () => number;
  readonly limitReporter: LimitViolationReporter;
  readonly checks: ProtocolChecks;
  readonly engine: () => EngineStats;
}
