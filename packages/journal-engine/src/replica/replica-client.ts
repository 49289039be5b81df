// Sends requests to local and remote replicas through one interface.

import type { Clock } from '@robustmq/stdx/clock';
import { waitAtMost } from '@robustmq/stdx/pause';
import type { Replica } from '../model/meta-records.js';
import type { ReplicaReply, ReplicaRequest, ReplicaService, ReplicaTransport } from '../model/replica-transport.js';
import { timeoutFor } from '../model/size-scaled-timeout.js';

export interface ReplicaClientDeps {
  readonly node: number;
  readonly clock: Clock;
  readonly server: ReplicaService;
  readonly transport: ReplicaTransport;
  readonly timeoutMs: number;
  /** Called when a peer has not responded. */
  readonly onSilent?: (node: number) => void;
}

export class ReplicaClient {
  readonly #deps: ReplicaClientDeps;

  constructor(deps: ReplicaClientDeps) {
    this.#deps = deps;
  }

  /** The id of this node. */
  get node(): number {
    return this.#deps.node;
  }

  /** Returns the timeout for a request that transfers `bytes` bytes of batches. */
  timeoutMs(bytes: number): number {
    return timeoutFor(this.#deps.timeoutMs, bytes);
  }

  /**
   * Sends a request to a disk. Returns undefined if there was no response, in which case the outcome is unknown.
   * `bytes` is the maximum size of the batches sent or returned.
   */
  async request(to: Replica, request: ReplicaRequest, bytes = 0): Promise<ReplicaReply | undefined> {
    const { node, clock, server, transport } = this.#deps;
    const timeoutMs = this.timeoutMs(bytes);
    if (to.node === node) {
      const answered = server.handle(to, request);
      // the local disk may be hung
      return (await waitAtMost(clock, timeoutMs, answered)) === 'done' ? await answered : undefined;
    }
    try {
      return await transport.call(to, request, { timeoutMs });
    } catch {
      this.#deps.onSilent?.(to.node);
      return undefined;
    }
  }

  /** Sends a request without waiting for the responses. */
  notify(to: readonly Replica[], request: ReplicaRequest): void {
    for (const replica of to) void this.request(replica, request);
  }
}
