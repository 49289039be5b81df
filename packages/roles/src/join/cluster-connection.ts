// The network calls of a node that is looking for its cluster.

import { randomUUID } from 'node:crypto';
import { isIP } from 'node:net';
import {
  connectMeta,
  type DisposableMetaClient,
  fetchMembership,
  type MembershipStatus,
  type MetaClient,
} from '@robustmq/meta-raft/client';
import { type Address, formatAddress, type LoadedConfig, parseAddress } from '@robustmq/node-runtime';
import { CredentialMismatch } from '@robustmq/node-runtime/internal';
import { NodeCalls } from '@robustmq/node-runtime/rpc-nodes';
import { type ClusterTls, type PeerAccess, peerAccess } from '@robustmq/node-runtime/tls';
import { peerAddresses } from '@robustmq/stdx/address-cache';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { removePredecessor } from '../departure/remove-predecessor.js';
import { assertNoOutdatedNode } from '../node-table/outdated-nodes.js';
import type { JoinEnvironment, OwnAddress } from './find-assignment.js';
import { findOwnAddress, ipv6Advice, localHostTowards } from './own-address.js';
import type { Answer, Probe } from './probes.js';
import { STANDING_QUERY, sortedList, standingSchema } from './standing.js';

/** The maximum number of IP addresses that are probed for one host name. */
const TARGETS_MAX = 32;

export interface ConnectionDeps {
  readonly loaded: LoadedConfig;
  readonly tls: ClusterTls | undefined;
  readonly clock: Clock;
  readonly log: Logger;
  readonly signal?: AbortSignal;
  readonly onWaiting?: (waitingFor: string) => void;
}

/** Asks the node at an address for its standing: whether it belongs to a cluster, and to which. Never rejects. */
export async function askStanding(calls: NodeCalls, address: string): Promise<Answer> {
  try {
    return {
      address,
      standing: standingSchema.parse(await calls.ask(address, { question: STANDING_QUERY, input: {} })),
    };
  } catch (error) {
    return { address, error: errorMessage(error), hasOtherCredentials: error instanceof CredentialMismatch };
  }
}

export class ClusterConnection implements JoinEnvironment, AsyncDisposable {
  readonly access: PeerAccess;
  readonly #deps: ConnectionDeps;
  readonly #calls: NodeCalls;
  /** The open metadata client, and its endpoints joined by commas, to detect a change. */
  #client: { readonly endpoints: string; readonly meta: DisposableMetaClient } | undefined;

  constructor(deps: ConnectionDeps) {
    this.#deps = deps;
    this.access = peerAccess(deps.loaded.config, deps.tls);
    this.#calls = new NodeCalls({ secret: this.access.secret, credentials: this.access.credentials });
  }

  readonly newId = randomUUID;

  /** The client of the last call of meta(). */
  get lastMeta(): MetaClient | undefined {
    return this.#client?.meta;
  }

  /** Asks an entry of the join list for its state, both by name and at each of its IP addresses if it has several. */
  async probe(address: string): Promise<Probe> {
    const { host, port } = parseAddress(address) as Address; // validated with the settings
    const { bind } = this.#deps.loaded.config.grpc;
    // Resolve the name first, so that a slow lookup does not count toward the call's timeout. If it fails, the call
    // reports that.
    const found = isIP(host) ? [] : await peerAddresses.resolve(host).catch(() => []);
    // One IPv4 and one IPv6 address are taken for one machine. Several of one family may be several machines.
    const addressesToProbe = found.filter((one) => found.some((other) => other !== one && other.family === one.family));
    const ask = (at: string) => askStanding(this.#calls, at);
    const [byName, targets] = await Promise.all([
      ask(address),
      Promise.all(addressesToProbe.slice(0, TARGETS_MAX).map((one) => ask(formatAddress({ host: one.address, port })))),
    ]);
    const answers = [byName, ...targets];
    const { standing } =
      answers.find((one) => one.standing?.state === 'member') ?? answers.find((one) => one.standing) ?? {};
    if (standing) return { address, standing, targets };
    if (bind.host === '0.0.0.0' && found.length > 0 && found.every(({ family }) => family === 6))
      return { ...byName, bindAdvice: ipv6Advice(host, bind) };
    if (port === bind.port || bind.port === 0) return byName;
    const remedy = `set grpc.bind to ${formatAddress({ ...bind, port })}`;
    return { ...byName, bindAdvice: `this node listens on ${formatAddress(bind)}: if it is ${address}, ${remedy}` };
  }

  membership(others: readonly string[] = []): Promise<MembershipStatus | undefined> {
    const { config } = this.#deps.loaded;
    const query = { endpoints: [...sortedList(config), ...others], groups: config.meta.groups, ...this.access };
    return fetchMembership(query, { clock: this.#deps.clock }).catch(() => undefined);
  }

  meta({ members }: MembershipStatus): MetaClient {
    const endpoints = members.flatMap(({ progress }) => progress?.endpoint ?? []);
    if (this.#client?.endpoints !== endpoints.join()) {
      void this.#client?.meta.close();
      this.#client = { endpoints: endpoints.join(), meta: connectMeta({ endpoints, ...this.access }) };
    }
    return this.#client.meta;
  }

  ownAddress(membership: MembershipStatus, entry: string | undefined): Promise<OwnAddress> {
    const { loaded, clock } = this.#deps;
    const towards = (peer: Address) => localHostTowards(peer, loaded.config.grpc.bind, clock);
    return findOwnAddress(loaded, { membership, entry, localHostTowards: towards });
  }

  assertNoOutdatedNode(meta: MetaClient): Promise<void> {
    const { clock, signal = new AbortController().signal, onWaiting: note = () => {} } = this.#deps;
    return assertNoOutdatedNode({ self: undefined, signal }, { meta, calls: this.#calls, clock, note });
  }

  async removePredecessor(id: number, membership: MembershipStatus): Promise<string | undefined> {
    const { clock, log } = this.#deps;
    const access = { clock, meta: this.meta(membership), calls: this.#calls, membership: async () => membership };
    const obstacle = await removePredecessor(id, access, this.access);
    if (obstacle === undefined)
      log.warn(
        { predecessor: id },
        `this node has an empty data directory, and replaces node ${id}, which had its address`,
      );
    return obstacle;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#client?.meta.close();
  }
}
