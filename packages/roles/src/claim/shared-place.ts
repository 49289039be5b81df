// The place of this node among brokers that serve a cluster together.

import { type MetaClient, MetaError } from '@robustmq/meta-raft/client';
import { BrokerPort, type ClusterPlace } from '@robustmq/mqtt-broker';
import { brokersBind, formatAddress, limitedSignal, listenError, RuntimeError } from '@robustmq/node-runtime';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { onAbort } from '@robustmq/stdx/on-abort';
import { pause } from '@robustmq/stdx/pause';
import { BrokerArrival, whoMisses } from './broker-arrival.js';
import type { BrokerClaim, StandByReason } from './broker-claim.js';
import type { ClaimingNode } from './claiming-node.js';
import { describeRollback } from './rollback-cause.js';
import { SharedClaim } from './shared-claim.js';

/** The place of a node that may be a broker: the only one of its cluster, or one of several. */
export type BrokerPlace = BrokerClaim | SharedPlace;

const LOOK_MS = 1_000;
/**
 * Time limit for telling the metadata that this broker ends. It does not hold up a stop: the other brokers find out.
 */
const LEAVE_MS_MAX = 500;

export interface SharedPlaceDeps {
  readonly meta: MetaClient;
  /** Takes the place of a broker that serves alone; `shared` when several have it. */
  readonly claimForAll: (signal: AbortSignal) => Promise<BrokerClaim | 'shared'>;
  readonly onStandBy: (reason: StandByReason) => void;
}

export class SharedPlace implements AsyncDisposable {
  readonly serves = 'beside others';
  readonly place: ClusterPlace;
  readonly #node: ClaimingNode;
  readonly #meta: MetaClient;
  readonly #port: BrokerPort;
  readonly #shared: SharedClaim;
  readonly #arrival: BrokerArrival;
  readonly #lost = new AbortController();
  readonly #closing = new AbortController();
  #keeping: Promise<void> = Promise.resolve();
  /** The claim, if this broker has it from one that served alone, or after one. */
  #claim: BrokerClaim | undefined;

  private constructor(node: ClaimingNode, { meta }: SharedPlaceDeps, port: BrokerPort) {
    const { config } = node;
    const address = formatAddress({ host: config.advertise_host, port: port.port });
    this.#node = node;
    this.#meta = meta;
    this.#port = port;
    this.#shared = new SharedClaim(meta, node.clock);
    this.#arrival = new BrokerArrival(node, { meta, port, address });
    this.place = {
      clusterName: config.cluster_name,
      node: config.node_id,
      address,
      secret: config.grpc.secret ?? '',
      network: port,
      unconfirmedBytesMax: config.mqtt.cluster.max_unconfirmed_bytes,
      onLost: (cause) => this.lose(cause),
    };
  }

  /** Resolves when this node may serve beside others. Errors: BROKER_TAKEN when the signal aborts, PORT_IN_USE. */
  static async take(node: ClaimingNode, deps: SharedPlaceDeps, signal: AbortSignal): Promise<SharedPlace> {
    const place = new SharedPlace(node, deps, await openPort(node));
    try {
      await place.#arrive(deps, signal);
    } catch (error) {
      await place[Symbol.asyncDispose]();
      throw error;
    }
    return place;
  }

  /** Aborts, with a RuntimeError BROKER_TAKEN, when this broker is off the list. */
  get lost(): AbortSignal {
    return this.#lost.signal;
  }

  /**
   * Has `refuse` refuse the broker that served alone before, if there was one. Then the other brokers may join as well.
   * Errors: MetaError.
   */
  async share(refuse: (claim: BrokerClaim) => Promise<void>): Promise<void> {
    const claim = this.#claim;
    if (claim === undefined) return;
    await refuse(claim);
    await claim.alone();
    await this.#shared.takeOver(claim);
    this.#claim = undefined;
  }

  /** Called when the listeners of this broker are open. */
  async arrived(): Promise<void> {
    await this.#tell((signal) => this.#arrival.end(signal));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#closing.abort();
    await this.#keeping;
    await this.#claim?.[Symbol.asyncDispose]();
    await this.#tell(async (signal) => {
      await Promise.all([this.#arrival.end(signal), this.#shared.leave(signal)]);
    });
    await this.#port[Symbol.asyncDispose]();
  }

  async #arrive({ claimForAll, onStandBy }: SharedPlaceDeps, signal: AbortSignal): Promise<void> {
    let said = '';
    const standBy = (why: string) => {
      if (why !== said) this.#node.log.warn({ part: 'broker' }, `${why}; this node stands by`);
      said = why;
      onStandBy({ why, needs: 'help' });
    };
    const cutShort = () => new RuntimeError('BROKER_TAKEN', said === '' ? 'the start was cut short' : said);
    const patiently = async <Result>(work: () => Promise<Result>): Promise<Result> => {
      while (!signal.aborted) {
        try {
          return await work();
        } catch (error) {
          if (!(error instanceof MetaError) || error.next === 'never') throw error;
          standBy(`cannot check which nodes are brokers: ${errorMessage(error)}`);
        }
        await pause(this.#node.clock, LOOK_MS, signal);
      }
      throw cutShort();
    };
    if (!(await patiently(() => this.#shared.isShared(signal)))) {
      const claim = await claimForAll(signal);
      if (claim !== 'shared') {
        this.#claim = claim;
        onAbort(claim.lost, () => this.#lost.abort(claim.lost.reason));
      }
    }
    this.#keeping = this.#keep();
    await patiently(() => this.#arrival.wait(standBy, signal));
    if (signal.aborted) throw cutShort();
  }

  async #keep(): Promise<void> {
    const { clock, log, config } = this.#node;
    const { signal } = this.#closing;
    const told = new Set<number>();
    while (!signal.aborted) {
      try {
        await this.#shared.keep(signal);
        await this.#arrival.keep(signal);
        for (const node of await whoMisses(config.node_id, this.#meta, signal)) {
          if (told.has(node)) continue;
          told.add(node);
          const text = `node ${node} stands by, because it does not reach the port for brokers of this node, ${this.place.address}: let it through (mqtt.cluster.bind)`;
          log.warn({ part: 'broker' }, text);
        }
      } catch (error) {
        log.debug(`the claim of all brokers could not be looked at: ${errorMessage(error)}`);
      }
      await pause(clock, LOOK_MS, signal);
    }
  }

  async #tell(work: (signal: AbortSignal) => Promise<void>): Promise<void> {
    const { clock, log } = this.#node;
    const limit = limitedSignal({ afterMs: LEAVE_MS_MAX, clock });
    try {
      await work(limit.signal);
    } catch (error) {
      log.debug(`the others find out by themselves: ${errorMessage(error)}`);
    } finally {
      limit.end();
    }
  }

  /** Ends this broker: it is off the list, or storage or metadata went back in time. */
  lose(cause: unknown): void {
    if (this.#lost.signal.aborted || this.#closing.signal.aborted) return;
    const text =
      describeRollback(cause) ??
      `the other brokers have taken over from this one, or may have, because it stood still or did not reach them (${errorMessage(cause)}). Nothing was acknowledged since then; its clients are disconnected`;
    this.#node.log.error({ part: 'broker' }, text);
    this.#lost.abort(new RuntimeError('BROKER_TAKEN', text, { cause }));
  }
}

/**
 * Opens the port for other brokers. If no setting names it and the usual one is taken, any port will do: the others
 * find it in the metadata. Errors: PORT_IN_USE.
 */
async function openPort({ config, tls, log, clock }: ClaimingNode): Promise<BrokerPort> {
  const bind = brokersBind(config);
  const open = (port: number) => BrokerPort.open({ host: bind.host, port, tls: tls?.pem, clock });
  try {
    return await open(bind.port);
  } catch (error) {
    const isTaken = error instanceof Error && 'code' in error && error.code === 'EADDRINUSE';
    if (!isTaken || config.mqtt.cluster.bind !== undefined)
      throw listenError(error, { what: 'the port for other brokers', address: bind, setting: 'mqtt.cluster.bind' });
  }
  const elsewhere = await open(0);
  log.info(
    { part: 'broker' },
    `another program listens on ${formatAddress(bind)}, so other brokers reach this one at port ${elsewhere.port} until it stops. For one that stays, set mqtt.cluster.bind`,
  );
  return elsewhere;
}
