import type { Clock } from '@robustmq/stdx/clock';
import { GROUP_IDS, type GroupName } from '../driver/group-id.js';
import type { MetaError } from '../errors.js';
import type { CommandResult } from '../state/command.js';
import { REQUESTS_PER_CLIENT_MAX } from '../state/request-dedup-table.js';
import type { Endpoint, EndpointConnections } from './endpoint-connections.js';
import { ProposalStream, type SubmitOptions } from './proposal-stream.js';

export interface ProposalStreamsInit {
  readonly endpoints: EndpointConnections;
  readonly clock: Clock;
  readonly group: GroupName;
}

/** A client's proposal streams: one per endpoint, opened on first use. */
export class ProposalStreamPool {
  readonly #endpoints: EndpointConnections;
  readonly #clock: Clock;
  readonly #group: GroupName;
  readonly #open = new Map<Endpoint, ProposalStream>();
  /** The endpoints without the proposal service, such as a real etcd. */
  readonly #without = new Set<Endpoint>();

  constructor({ endpoints, clock, group }: ProposalStreamsInit) {
    this.#endpoints = endpoints;
    this.#clock = clock;
    this.#group = group;
  }

  /** Returns false if the endpoint is known to lack the service. */
  isOfferedBy(endpoint: Endpoint): boolean {
    return !this.#without.has(endpoint);
  }

  /**
   * Sends a command. If the endpoint lacks the service, the command has no effect and the call rejects with
   * NOT_SUPPORTED. From then on, isOfferedBy() returns false.
   */
  submit(endpoint: Endpoint, command: Buffer, options: SubmitOptions): Promise<CommandResult> {
    const stream = this.#open.get(endpoint) ?? this.#connect(endpoint);
    return stream.submit(command, options);
  }

  close(error: MetaError): void {
    for (const stream of [...this.#open.values()]) stream.close(error);
  }

  #connect(endpoint: Endpoint): ProposalStream {
    const stream: ProposalStream = new ProposalStream({
      address: endpoint.address,
      group: GROUP_IDS[this.#group],
      mayForward: true,
      open: () => endpoint.proposals.submit(this.#endpoints.metadata()),
      clock: this.#clock,
      // RequestSequence enforces this limit before writes get here.
      queuedMax: REQUESTS_PER_CLIENT_MAX,
      leaderKnown: (address) => this.#endpoints.prefer(address),
      ended: ({ code }) => {
        if (code === 'NOT_SUPPORTED') this.#without.add(endpoint);
        if (this.#open.get(endpoint) === stream) this.#open.delete(endpoint);
      },
    });
    this.#open.set(endpoint, stream);
    return stream;
  }
}
