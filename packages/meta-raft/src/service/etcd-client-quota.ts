// Keeps the clients of the etcd API from filling the heap, which holds all keys, leases and watches.
//
// Deletions always pass. So do the calls of this package's own client, because the nodes of a cluster depend on them,
// and brokers have their own limits.

import type { Metadata } from '@grpc/grpc-js';
import { MiB } from '@robustmq/stdx/byte-size';
import type { RateLimitedLog } from '@robustmq/stdx/rate-limited-log';
import { IDENTITY_KEYS } from '../client/request-id-headers.js';
import type { StateAccess } from '../client/state-access-interface.js';
import { MetaError } from '../errors.js';

/**
 * A memory alarm needs two garbage collections, which a fast writer can outrun, and an application has none. So the
 * stored data has a limit too, which leaves room for the history, a restart and the other roles.
 */
const STORED_HEAP_SHARE = 0.4;
const WATCHES_HEAP_SHARE = 1 / 16;
/** A lease with its set of keys and its deadline. */
const LEASE_BYTES = 1024;

export interface EtcdClientQuotaDeps {
  readonly heapBytes: number;
  /** Returns the state of each group. */
  readonly states: () => readonly StateAccess['state'][];
  readonly isLowOnMemory: () => boolean;
  readonly refusals: RateLimitedLog;
}

export class EtcdClientQuota {
  readonly #deps: EtcdClientQuotaDeps;
  #watchBytes = 0;

  constructor(deps: EtcdClientQuotaDeps) {
    this.#deps = deps;
  }

  /** Throws NO_SPACE if the caller may not store a key or a lease. */
  assertMayStore(metadata: Metadata): void {
    const { heapBytes, states, isLowOnMemory, refusals } = this.#deps;
    if (isOwnClient(metadata)) return;
    const bytesMax = heapBytes * STORED_HEAP_SHARE;
    const bytes = states().reduce(
      (sum, { versions, leases }) => sum + versions.liveBytes + leases.size * LEASE_BYTES,
      0,
    );
    if (bytes < bytesMax && !isLowOnMemory()) return;
    const why =
      bytes < bytesMax
        ? 'a node is low on memory'
        : `the metadata has reached its ${Math.floor(bytesMax / MiB)} MiB of the heap`;
    const text = `etcd clients cannot put keys or grant leases, because ${why}. Delete keys, revoke leases, or add memory`;
    refusals.log({}, text);
    throw new MetaError('NO_SPACE', text);
  }

  /** Returns the function that releases the bytes, or undefined if the caller may not watch more. */
  reserveWatch(metadata: Metadata, bytes: number): (() => void) | undefined {
    const { heapBytes, refusals } = this.#deps;
    if (isOwnClient(metadata)) return () => {};
    if (this.#watchBytes + bytes > heapBytes * WATCHES_HEAP_SHARE) {
      refusals.log({}, 'the watches of etcd clients have reached their share of the heap. Cancel some, or add memory');
      return undefined;
    }
    this.#watchBytes += bytes;
    return () => {
      this.#watchBytes -= bytes;
    };
  }
}

function isOwnClient(metadata: Metadata): boolean {
  return metadata.get(IDENTITY_KEYS.client).length > 0;
}
