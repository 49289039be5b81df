// Polls the cluster's member list, so that a client keeps working after all its configured endpoints are gone.

import { type ServiceError, status } from '@grpc/grpc-js';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import type { MemberListResponse } from '../gen/etcdserverpb/rpc.js';
import type { Endpoint, EndpointConnections } from './endpoint-connections.js';
import { CLUSTER_ID_KEY } from './grpc-metadata-keys.js';

/** A cluster's members, which a client can persist for its next startup. */
export interface KnownMembers {
  readonly clusterId: string;
  /** host:port each. */
  readonly addresses: readonly string[];
}

/** The node ids of a cluster's members, in ascending order. */
export interface MemberIds {
  readonly voters: readonly number[];
  readonly learners: readonly number[];
}

export interface MemberDiscoveryInit {
  readonly endpoints: EndpointConnections;
  /** The last known members, possibly from an earlier process. */
  readonly known: KnownMembers | undefined;
  readonly onMembers: (members: KnownMembers) => void;
  readonly onMembership?: ((members: MemberIds) => void) | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** The polling interval. */
const POLL_INTERVAL_MS = 5_000;
/** The polling interval while no member responds. */
const RETRY_INTERVAL_MS = 500;
const TIMEOUT_MS = 2_000;

export class MemberDiscovery {
  readonly #init: MemberDiscoveryInit;
  #known: KnownMembers | undefined;
  #timer: Timer | undefined;
  #state: 'idle' | 'watching' | 'closed' = 'idle';

  constructor(init: MemberDiscoveryInit) {
    this.#init = init;
    this.#known = init.known;
    if (init.known) this.start();
  }

  /** Starts polling, unless it has already started. Called whenever the client uses the cluster. */
  start(): void {
    if (this.#state !== 'idle') return;
    this.#state = 'watching';
    void this.#poll();
  }

  close(): void {
    this.#state = 'closed';
    this.#timer?.cancel();
  }

  async #poll(): Promise<void> {
    const { endpoints, logger } = this.#init;
    const endpoint = endpoints.current;
    let nextMs = POLL_INTERVAL_MS;
    try {
      const { header, members } = await this.#listMembers(endpoint, 'linearizable');
      const { pin } = endpoints;
      if (header && pin?.clusterId !== undefined && pin.clusterId !== header.clusterId) {
        pin.onOtherCluster(endpoint.address, header.clusterId);
        endpoints.failOver(endpoint);
        return this.#pollAfter(RETRY_INTERVAL_MS);
      }
      const ids = (some: typeof members) => some.map(({ ID }) => Number(ID)).sort((one, other) => one - other);
      this.#init.onMembership?.({
        voters: ids(members.filter(({ isLearner }) => !isLearner)),
        learners: ids(members.filter(({ isLearner }) => isLearner)),
      });
      const addresses = members.flatMap(({ clientURLs: [address] }) => (address === undefined ? [] : [address]));
      if (header && addresses.length > 0) await this.#learn({ clusterId: header.clusterId, addresses });
    } catch (error) {
      logger.debug(`${endpoint.address} did not return the member list: ${errorMessage(error)}`);
      if (isUnreachable(error)) {
        nextMs = RETRY_INTERVAL_MS;
        if (this.#known) await this.#probe(this.#known);
        endpoints.failOver(endpoint);
      }
    }
    this.#pollAfter(nextMs);
  }

  #pollAfter(delayMs: number): void {
    if (this.#state === 'watching') this.#timer = this.#init.clock.setTimer(delayMs, () => void this.#poll());
  }

  async #learn(members: KnownMembers): Promise<void> {
    const { endpoints, onMembers } = this.#init;
    await this.#probe(members);
    if (this.#state === 'closed') return;
    endpoints.keepOnly(members.addresses); // the configured endpoints also remain
    const reached = { ...members, addresses: members.addresses.filter((address) => endpoints.has(address)) };
    const hasChanged =
      reached.clusterId !== this.#known?.clusterId || !areSame(reached.addresses, this.#known.addresses);
    if (!hasChanged || reached.addresses.length === 0) return;
    this.#known = reached;
    onMembers(reached);
  }

  /**
   * Probes new addresses, and adds each one at which a node of this cluster responds. The probe is needed because a
   * member's address may be unreachable from this client. A stored address may also belong to another cluster by now.
   */
  async #probe({ clusterId, addresses }: KnownMembers): Promise<void> {
    const { endpoints } = this.#init;
    const unknown = addresses.filter((address) => !endpoints.has(address));
    await Promise.all(
      unknown.map(async (address) => {
        const endpoint = endpoints.open(address);
        const found = await this.#listMembers(endpoint, 'local').catch(() => undefined);
        if (found?.header?.clusterId === clusterId && this.#state === 'watching') endpoints.add(endpoint);
        else endpoint.close();
      }),
    );
  }

  #listMembers({ cluster }: Endpoint, how: 'linearizable' | 'local'): Promise<MemberListResponse> {
    const { endpoints, clock } = this.#init;
    const deadline = clock.wallTime() + TIMEOUT_MS;
    const metadata = endpoints.metadata();
    metadata.remove(CLUSTER_ID_KEY); // this call finds out which cluster responds
    return new Promise((resolve, reject) => {
      cluster.memberList({ linearizable: how === 'linearizable' }, metadata, { deadline }, (error, response) =>
        error ? reject(error) : resolve(response),
      );
    });
  }
}

/**
 * Returns whether the endpoint is unreachable. A standalone node or another kind of server is reachable, but lists no
 * members.
 */
function isUnreachable(error: unknown): boolean {
  const { code } = error as ServiceError; // grpc-js only rejects with ServiceError
  return code === status.UNAVAILABLE || code === status.DEADLINE_EXCEEDED;
}

function areSame(some: readonly string[], others: readonly string[]): boolean {
  return some.length === others.length && some.every((one) => others.includes(one));
}
