import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import type { MetricsRegistry } from '@robustmq/stdx/metrics';
import type { Prng } from '@robustmq/stdx/prng';
import type { Disk } from '@robustmq/wal';
import type { Introductions } from './driver/bootstrap-handshake.js';
import type { PeerTransport } from './driver/peer-transport.js';
import type { MetaError } from './errors.js';
import type { RpcMount } from './rpc-service-list.js';
import type { LevelDatabase } from './storage/level-database.js';

/** The dependencies of a metadata node: MetaDeps with the defaults applied. */
export interface MetaNodeDeps {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly prng: Prng;
  readonly logger: Logger;
  readonly metrics: MetricsRegistry;
  readonly rpc?: RpcMount;
  readonly failed?: (error: MetaError) => void;
  readonly signal?: AbortSignal;
  readonly onProgress?: (text: string | undefined) => void;
  readonly locatePeer?: (node: number) => string | undefined;
  readonly isLowOnMemory?: () => boolean;
  readonly keepsWaiting?: boolean;
  readonly transport?: PeerTransport;
  readonly introductions?: Introductions;
  readonly openDatabase?: (
    directory: string,
    onProgress?: (text: string | undefined) => void,
  ) => Promise<LevelDatabase>;
}
