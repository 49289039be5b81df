import type { ConnectionCounters } from '../connection/connection-deps.js';
import type { ReadScheduler } from '../connection/read-scheduler.js';
import type { FlushScheduler } from '../delivery/flush-scheduler.js';
import type { InboundMemory } from '../delivery/inbound-memory.js';
import type { EngineStats } from '../engine-api/engine-contract.js';
import type { LimitReport } from '../limits/limit-report.js';
import type { ProtocolChecks } from '../limits/protocol-checks.js';

export interface BrokerNumbers {
  readonly counters: ConnectionCounters;
  readonly turn: FlushScheduler;
  readonly reads: ReadScheduler;
  readonly packets: InboundMemory;
  readonly connections: () => number;
  readonly connectionsRejected: () => number;
  readonly limits: LimitReport;
  readonly checks: ProtocolChecks;
  readonly engine: () => EngineStats;
}
