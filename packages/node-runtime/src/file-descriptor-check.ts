import { BESIDE_SOCKETS, openFileLimit, socketsWithin } from '@robustmq/stdx/file-descriptor-limit';
import { RuntimeError } from './errors.js';

/**
 * File descriptors reserved for uses other than clients:
 *   - 512 for segment files;
 *   - 64 each for refused clients, HTTP connections and authorizer requests;
 *   - 192 for logs, LevelDB, peers, storage backends and Node.js itself.
 */
const RESERVED_DESCRIPTORS = 896;

/** Headroom for the busiest listener process, because the kernel distributes connections randomly. */
const IMBALANCE_FACTOR = 1.25;

/** The minimum limit that a node needs, regardless of the number of connections. */
const LIMIT_MIN = 1024;

/** Returns how many descriptors this process has for the sockets of clients. */
export const descriptorsForClients = (): number => openFileLimit() - RESERVED_DESCRIPTORS;

export interface FileDescriptorNeed {
  readonly maxConnections: number;
  /**
   * Whether max_connections was set explicitly. If so, an open-file limit that is too low is an error. Otherwise
   * max_connections is lowered to fit.
   */
  readonly isExplicit: boolean;
  /** The number of listener processes, each with its own limit. Default: this process holds the connections. */
  readonly listenerProcesses?: number;
  /** The open-file limit. Default: the limit of this process, which is unknown on systems without /proc. */
  readonly limit?: number | undefined;
}

export type FileDescriptorVerdict =
  | { readonly kind: 'enough'; readonly maxConnections: number }
  | { readonly kind: 'lowered'; readonly maxConnections: number; readonly warning: string };

/**
 * Returns how many connections the open-file limit allows. Throws TOO_FEW_FILE_DESCRIPTORS if the limit is too low for
 * an explicit max_connections, or for the node itself.
 */
export function checkFileDescriptors(need: FileDescriptorNeed): FileDescriptorVerdict {
  const { maxConnections, isExplicit, listenerProcesses = 0 } = need;
  const limit = need.limit ?? openFileLimit();
  const needed =
    listenerProcesses === 0
      ? maxConnections + RESERVED_DESCRIPTORS
      : Math.max(LIMIT_MIN, Math.ceil((IMBALANCE_FACTOR * maxConnections) / listenerProcesses) + BESIDE_SOCKETS);
  if (limit >= needed) return { kind: 'enough', maxConnections };
  const advice = `Raise it (ulimit -n ${needed}, LimitNOFILE= in systemd, --ulimit nofile= in docker)`;
  if (isExplicit || limit < LIMIT_MIN) {
    throw new RuntimeError(
      'TOO_FEW_FILE_DESCRIPTORS',
      `too few file descriptors: the limit is ${limit} and ${maxConnections} connections need ${needed}. ${advice} or lower mqtt.limits.max_connections`,
    );
  }
  const possibleConnections =
    listenerProcesses === 0
      ? limit - RESERVED_DESCRIPTORS
      : Math.floor((listenerProcesses * socketsWithin(limit)) / IMBALANCE_FACTOR);
  return {
    kind: 'lowered',
    maxConnections: possibleConnections,
    warning: `the limit of ${limit} open files allows only ${possibleConnections} connections. ${advice} for more`,
  };
}
