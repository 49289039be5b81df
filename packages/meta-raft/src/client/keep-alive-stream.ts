import type { ClientDuplexStream, ServiceError } from '@grpc/grpc-js';
import { MetaError } from '../errors.js';
import type { LeaseKeepAliveRequest, LeaseKeepAliveResponse } from '../gen/etcdserverpb/rpc.js';
import type { LeaseId } from '../state/record-codec.js';
import type { Endpoint, EndpointConnections } from './endpoint-connections.js';
import { fromRpcFailure } from './rpc-status.js';

interface Waiting {
  readonly resolve: (ttlMs: number) => void;
  readonly reject: (error: MetaError) => void;
}

interface OpenStream {
  readonly endpoint: Endpoint;
  readonly call: ClientDuplexStream<LeaseKeepAliveRequest, LeaseKeepAliveResponse>;
  /** The waiting callers by lease. Responses for a lease arrive in request order. */
  readonly waiting: Map<LeaseId, Waiting[]>;
}

/** Multiplexes a client's lease keep-alives over one lazily opened stream. */
export class KeepAliveStream {
  readonly #endpoints: EndpointConnections;
  #open: OpenStream | undefined;

  constructor(endpoints: EndpointConnections) {
    this.#endpoints = endpoints;
  }

  /** Resolves with the renewed TTL in milliseconds, or 0 if the lease does not exist. Rejects if the stream breaks. */
  renew(id: LeaseId, endpoint: Endpoint): Promise<number> {
    // After a failover, close the stream to the previous endpoint.
    if (this.#open && this.#open.endpoint !== endpoint) this.close();
    const open = this.#open ?? this.#connect(endpoint);
    return new Promise((resolve, reject) => {
      const waiting = open.waiting.get(id);
      if (waiting) waiting.push({ resolve, reject });
      else open.waiting.set(id, [{ resolve, reject }]);
      open.call.write({ ID: id });
    });
  }

  close(): void {
    const open = this.#open;
    this.#open = undefined;
    open?.call.end();
  }

  #connect(endpoint: Endpoint): OpenStream {
    const open: OpenStream = {
      endpoint,
      call: endpoint.lease.leaseKeepAlive(this.#endpoints.metadata()),
      waiting: new Map(),
    };
    open.call.on('data', (response: LeaseKeepAliveResponse) => {
      const waiting = open.waiting.get(response.ID);
      const first = waiting?.shift();
      if (waiting?.length === 0) open.waiting.delete(response.ID);
      first?.resolve(response.TTL * 1000);
    });
    open.call.on('error', (failure: ServiceError) =>
      this.#broken(open, fromRpcFailure(failure, endpoint.address, this.#endpoints.backend)),
    );
    open.call.on('end', () =>
      this.#broken(
        open,
        new MetaError('UNAVAILABLE', `${endpoint.address} ended the keep-alives.`, { next: 'unknown' }),
      ),
    );
    this.#open = open;
    return open;
  }

  #broken(open: OpenStream, error: MetaError): void {
    if (this.#open === open) this.#open = undefined;
    for (const waiting of open.waiting.values()) {
      for (const { reject } of waiting) reject(error);
    }
    open.waiting.clear();
  }
}
