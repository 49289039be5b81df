// The claim of a broker that serves a cluster alone, and of the first of several, which takes over from one that served
// alone (shared-claim.ts). It is a key in the metadata under a short lease that the broker renews, and an epoch that
// outlives it.
//
// A claim is taken over when it and its holder are gone (holder-watch.ts), when its holder is dead or has left it, or
// when that was an earlier process on the same data directory. Every claim has an epoch above all before it, and a
// broker reads nothing before the metadata, the sessions and its storage refuse the lower ones. So one that stood still
// for longer than its lease changes nothing when it goes on.

import {
  type Fence,
  FencedMetaClient,
  type KeyValue,
  type LeaseId,
  LeaseRenewer,
  type MetaClient,
  MetaError,
  type MetaErrorCode,
  raiseFence,
  unchanged,
} from '@robustmq/meta-raft/client';
import { BROKER_KEYS } from '@robustmq/mqtt-broker/cluster';
import { limitedSignal, RuntimeError } from '@robustmq/node-runtime';
import { assert } from '@robustmq/stdx/assert';
import { at } from '@robustmq/stdx/at';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { LONG_AGO, type Moment } from '@robustmq/stdx/moment';
import { pause } from '@robustmq/stdx/pause';
import { type AskPeer, type HolderAddress, HolderWatch } from './holder-watch.js';
import { describeRollback } from './rollback-cause.js';
import { EXPECTED_NODES, forgetNode } from './silent-nodes.js';

const KEYS = {
  /** Holder, under a lease of its own. */
  claim: 'mqtt/broker',
  /** The epoch of the newest claim, in decimal; also where the sessions are. */
  epoch: BROKER_KEYS.newest,
  /** Holder, while the messages lie on its own disk. */
  disk: 'mqtt/broker-disk',
} as const;

/** The key of the claim. Brokers that serve together hold it for all of them (shared-claim.ts). */
export const CLAIM_KEY = KEYS.claim;

/** The shortest TTL that the metadata grants. A broker that is only busy outlasts it (holder-watch.ts). */
export const CLAIM_TTL_MS = 2_000;

/** How soon a claim that could not be looked at or taken is tried again, in milliseconds. */
const AGAIN_MS = 250;

/** Milliseconds that saying to the others that this broker has ended may take; then its lease says so. */
const LEAVE_MS_MAX = 500;

/** A node that waits to be the broker serves what else it carries meanwhile: no deadline of a start ends that. */
export const STAND_BY_MS_MAX = 365 * 24 * 60 * 60 * 1000;

interface Holder {
  readonly node: number;
  readonly dataDirectoryId: string;
  /** The address at which others ask whether the holder lives; unknown of earlier versions. */
  readonly at?: HolderAddress | undefined;
  /** True for a broker that takes over from one that served alone, and then leaves the claim to all brokers. */
  readonly forAll?: true;
}

type ClaimHolder = Partial<Holder> & {
  /** The holder has ended in order, and the first broker takes its place. */
  readonly left?: true;
  /** Brokers that serve together hold it (shared-claim.ts). */
  readonly many?: true;
};

/** The claim of brokers that serve together. */
export const HELD_FOR_ALL = Buffer.from(JSON.stringify({ many: true } satisfies ClaimHolder));

export interface BrokerClaimOptions extends Omit<Holder, 'forAll'> {
  /** Whether any of the messages lie where only this node reaches them. */
  readonly disk: 'own' | 'shared';
}

export interface BrokerClaimDeps {
  readonly meta: MetaClient;
  /** The metadata with the sessions; may be `meta`. */
  readonly sessions: MetaClient;
  readonly clock: Clock;
  readonly log: Logger;
  /** Asks a broker that has lost its claim whether it lives. */
  readonly ask: AskPeer;
  /** Called with the node that was the broker, when its process is dead; perhaps more than once. */
  readonly onDead?: (node: number) => void;
  /** Called at every look with why this node stands by. */
  readonly onStandBy?: (reason: StandByReason) => void;
}

export interface StandByReason {
  readonly why: string;
  /** The node that is the broker; undefined when none is, or none can be seen. */
  readonly activeBroker?: number | undefined;
  /** `help`: it does not pass by itself. */
  readonly needs?: 'help';
}

export class BrokerClaim implements AsyncDisposable {
  readonly serves = 'alone';
  readonly #deps: BrokerClaimDeps;
  readonly #mine: Holder;
  readonly #fence: Fence;
  readonly #lease: LeaseRenewer;
  readonly #lost = new AbortController();
  readonly #closing = new AbortController();
  readonly #aloneFromMs: number;
  /** The lease the claim's key was last written under; the key ends with it. */
  #keyLease: LeaseId;
  #keeping: Promise<void> = Promise.resolve();

  private constructor(mine: Holder, deps: BrokerClaimDeps, taken: TakenClaim) {
    this.#deps = deps;
    this.#mine = mine;
    this.#fence = { key: KEYS.epoch, epoch: taken.epoch };
    this.#lease = taken.lease;
    this.#keyLease = taken.keyLease;
    this.#aloneFromMs = taken.aloneFromMs;
  }

  /** Resolves when this node is the broker; until the signal aborts it waits for another one to end. */
  static async take(options: BrokerClaimOptions, deps: BrokerClaimDeps, signal: AbortSignal): Promise<BrokerClaim> {
    const claim = await BrokerClaim.#take({ ...options, takenFor: 'itself' }, deps, signal);
    assert(claim !== 'shared', 'whoever serves alone waits for those that serve together');
    return claim;
  }

  /**
   * Takes the claim for a node that serves beside others: `shared` when several brokers have the claim already. A node
   * that gets the claim refuses the brokers that served alone, and then leaves the claim to all, by share().
   */
  static takeForAll(
    options: BrokerClaimOptions,
    deps: BrokerClaimDeps,
    signal: AbortSignal,
  ): Promise<BrokerClaim | 'shared'> {
    return BrokerClaim.#take({ ...options, takenFor: 'all' }, deps, signal);
  }

  static async #take(wish: Wish, deps: BrokerClaimDeps, signal: AbortSignal): Promise<BrokerClaim | 'shared'> {
    const { clock, log, ask, onStandBy = () => {} } = deps;
    const watch = new HolderWatch(ask, clock);
    let said: string | undefined;
    try {
      while (!signal.aborted) {
        const attempt = await tryToTake(wish, { ...deps, watch }, signal).catch(whatMayPass);
        if (attempt.kind === 'shared') return 'shared';
        if (attempt.kind === 'taken') {
          const claim = new BrokerClaim(attempt.holder, deps, attempt);
          claim.#keeping = claim.#keep();
          return claim;
        }
        if (attempt.why !== said) say(log, attempt);
        said = attempt.why;
        onStandBy(attempt);
        await pause(clock, AGAIN_MS, signal);
      }
    } finally {
      watch.close();
    }
    throw new RuntimeError(
      'BROKER_TAKEN',
      `${said ?? 'the start was cut short'}: stop it, or give this node another role`,
    );
  }

  get epoch(): number {
    return this.#fence.epoch;
  }

  /** Aborts, with a RuntimeError BROKER_TAKEN, when another broker has taken over. */
  get lost(): AbortSignal {
    return this.#lost.signal;
  }

  /** A time of this process's clock. Until then no other broker can have taken over. */
  get soleUntilMs(): number {
    return this.#soleUntil.nowMs;
  }

  /** Like `soleUntilMs`, by the wall clock, which goes on while the machine is suspended. */
  get soleUntilWallMs(): number {
    return this.#soleUntil.wallMs;
  }

  get #soleUntil(): Moment {
    return this.#keyLease === this.#lease.id ? this.#lease.heldUntil : LONG_AGO;
  }

  /**
   * Resolves when clients may be served. The system of a dead process says that it is dead, or a machine between that
   * refuses connections. So a broker that took the claim from a dead one serves no clients before the lease of that one
   * would have run out. If it were alive, it would acknowledge nothing by itself any more.
   */
  async alone(): Promise<void> {
    const { clock } = this.#deps;
    const leftMs = this.#aloneFromMs - clock.now();
    if (leftMs > 0) await pause(clock, leftMs);
  }

  /** Writes through the returned client are refused once another broker has taken over. */
  behindFence(meta: MetaClient): MetaClient {
    return new FencedMetaClient(meta, this.#fence);
  }

  /** Called by a part of the broker that was refused because a higher epoch holds. */
  lose(cause: unknown): void {
    if (this.#lost.signal.aborted || this.#closing.signal.aborted) return;
    const text =
      describeRollback(cause) ??
      `another broker has taken over while this one stood still or could not reach the cluster (${errorMessage(cause)}). Nothing was acknowledged since then; its clients are disconnected`;
    this.#deps.log.error(text);
    this.#lost.abort(new RuntimeError('BROKER_TAKEN', text, { cause }));
  }

  /**
   * Leaves the claim to all brokers, under a lease of theirs. Errors: MetaError FENCED, when another broker has taken
   * over.
   */
  async share(lease: LeaseId): Promise<void> {
    this.#closing.abort();
    await this.#keeping;
    await this.behindFence(this.#deps.meta).put(KEYS.claim, HELD_FOR_ALL, { lease });
    this.#lease.stop();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#closing.abort();
    await this.#keeping;
    if (!this.#lost.signal.aborted) await this.#leave();
    this.#lease.stop();
  }

  /** Gives the claim back, so that others need not wait until the lease has run out. */
  async #leave(): Promise<void> {
    const { meta, clock, log } = this.#deps;
    const limit = limitedSignal({ afterMs: LEAVE_MS_MAX, clock });
    try {
      const value = encode({ ...this.#mine, left: true });
      await this.behindFence(meta).put(KEYS.claim, value, { lease: this.#keyLease, signal: limit.signal });
    } catch (error) {
      log.debug(`the others were not told that this broker has ended: ${errorMessage(error)}`);
    } finally {
      limit.end();
    }
  }

  /** Looks after the claim until it is disposed of, or lost: then this broker is being told to stop. */
  async #keep(): Promise<void> {
    const { clock, log } = this.#deps;
    const { signal } = this.#closing;
    while (!signal.aborted && !this.lost.aborted) {
      try {
        await this.#look(signal);
      } catch (error) {
        if (signal.aborted) return;
        if (error instanceof MetaError && error.code === 'FENCED') this.lose(error);
        else log.debug(`the broker's claim could not be looked at: ${errorMessage(error)}`);
      }
      await pause(clock, AGAIN_MS, signal);
    }
  }

  /** Puts the key again when the lease had run out; then hears of every change. */
  async #look(signal: AbortSignal): Promise<void> {
    const { meta } = this.#deps;
    const { kvs, revision } = await meta.range({ key: KEYS.claim }, { signal });
    const [held] = kvs;
    const lease = await this.#lease.acquire({ signal });
    if (held?.lease !== lease) {
      const when = [unchanged(KEYS.claim, held)];
      const then = [{ put: { key: KEYS.claim, value: encode(this.#mine), lease } }];
      const { succeeded } = await this.behindFence(meta).transact({ when, then }, { signal });
      if (!succeeded) return;
    }
    this.#keyLease = lease; // also where it was put without an answer
    for await (const { events } of meta.watch({ key: KEYS.claim }, { signal, fromRevision: revision + 1 }))
      if (events.some((event) => event.type === 'delete' || event.kv.lease !== lease)) return;
  }
}

/** Removes the claims of lost nodes: the others need not wait for their leases, or for messages that only they had. */
export async function forgetHolders(meta: MetaClient, lost: readonly number[]): Promise<void> {
  for (const key of [KEYS.claim, KEYS.disk]) {
    const held = await meta.get(key);
    if (held && lost.includes(holderOf(held)?.node ?? 0)) await meta.delete({ key });
  }
  for (const node of lost) await forgetNode(meta, node);
}

/** Forgets who held anything in a cluster that was restored: none of its machines is there any more. */
export async function forgetAllHolders(meta: MetaClient): Promise<void> {
  for (const key of [KEYS.claim, KEYS.disk]) await meta.delete({ key });
  for (const prefix of ['nodes/', EXPECTED_NODES]) await meta.delete({ prefix });
}

type Wish = BrokerClaimOptions & { readonly takenFor: 'itself' | 'all' };

interface TakenClaim {
  readonly kind: 'taken';
  readonly holder: Holder;
  readonly epoch: number;
  readonly lease: LeaseRenewer;
  readonly keyLease: LeaseId;
  /** When clients may be served, by the clock of this process. */
  readonly aloneFromMs: number;
}

const MANY_SERVE =
  'the other nodes serve clients together (mqtt.cluster.brokers is "many" there), and this one is to serve alone';

type Attempt = TakenClaim | { readonly kind: 'shared' } | (StandByReason & { readonly kind: 'stand-by' });

/** Takes the claim, or says what it waits for. */
async function tryToTake(
  { disk, takenFor, ...own }: Wish,
  deps: BrokerClaimDeps & { readonly watch: HolderWatch },
  signal: AbortSignal,
): Promise<Attempt> {
  const { meta, sessions, clock, watch } = deps;
  const mine: Holder = takenFor === 'all' ? { ...own, forAll: true } : own;
  const keys = [KEYS.claim, KEYS.epoch, KEYS.disk];
  const [held, last, kept] = await Promise.all(keys.map((key) => meta.get(key, { signal })));
  const holder = held && holderOf(held);
  if (holder?.many && takenFor === 'all') return { kind: 'shared' };
  const isNeeded = held !== undefined && !isFreeFor(mine, holder);
  if (isNeeded) watch.claimed(holder?.node, holder?.at);
  const dead = watch.processIsGone ? holder?.node : undefined;
  if (dead !== undefined) deps.onDead?.(dead);
  const mustWait = held ? isNeeded && !watch.processIsGone : !watch.isGivenUp();
  if (mustWait) {
    if (holder?.many) return { kind: 'stand-by', needs: 'help', why: MANY_SERVE };
    const { node } = watch;
    if (holder?.forAll) return { kind: 'stand-by', why: `${nameOf(node)} takes over for all nodes` };
    const state =
      takenFor === 'all'
        ? 'serves this cluster alone, until it is stopped or started again'
        : 'is the broker of this cluster, of which there is one at a time';
    return { kind: 'stand-by', why: `${nameOf(node)} ${state}`, activeBroker: node };
  }
  if (kept && !isOf(mine, kept)) {
    const owner = nameOf(holderOf(kept)?.node); // another node would begin without them
    return {
      kind: 'stand-by',
      needs: 'help',
      why: `the messages of this cluster lie on the disk of ${owner}, which is not started (to give them up, remove ${KEYS.disk} from the metadata)`,
    };
  }
  const lease = new LeaseRenewer({ ttlMs: CLAIM_TTL_MS, renewEveryMs: CLAIM_TTL_MS / 4 }, { meta, clock });
  try {
    const keyLease = await lease.acquire({ signal });
    // No less than the clock: storage of others may remember epochs of metadata that was lost.
    const epoch = Math.max(Number(last?.value.toString() ?? 0) + 1, Math.floor(clock.wallTime()));
    const { succeeded } = await meta.transact(
      {
        when: [held, last, kept].map((found, i) => unchanged(at(keys, i), found)),
        then: [
          { put: { key: KEYS.claim, value: encode(mine), lease: keyLease } },
          { put: { key: KEYS.epoch, value: Buffer.from(String(epoch)) } },
          disk === 'own' ? { put: { key: KEYS.disk, value: encode(mine) } } : { delete: { key: KEYS.disk } },
        ],
      },
      { signal },
    );
    if (succeeded) {
      await raiseFence(sessions, { key: KEYS.epoch, epoch }, { signal });
      return {
        kind: 'taken',
        holder: mine,
        epoch,
        lease,
        keyLease,
        aloneFromMs: dead === undefined ? 0 : clock.now() + CLAIM_TTL_MS,
      };
    }
  } catch (error) {
    lease.stop();
    throw error;
  }
  lease.stop();
  return { kind: 'stand-by', why: 'another node becomes the broker at this moment' };
}

/** True for a claim that its holder has left, or that an earlier process took on this data directory. */
function isFreeFor(mine: Holder, holder: ClaimHolder | undefined): boolean {
  return holder?.left === true || holder?.dataDirectoryId === mine.dataDirectoryId;
}

/** The lease ran out at once, or another node was faster. */
const PASSING: readonly string[] = ['LEASE_NOT_FOUND', 'FENCED'] satisfies MetaErrorCode[];

/** A node that stands by outlives an outage of the metadata. */
function whatMayPass(error: unknown): Attempt {
  if (!(error instanceof MetaError) || (error.next === 'never' && !PASSING.includes(error.code))) throw error;
  return {
    kind: 'stand-by',
    needs: 'help',
    why: `cannot check which node is the active broker: ${errorMessage(error)}`,
  };
}

const encode = (holder: ClaimHolder): Buffer => Buffer.from(JSON.stringify(holder));
const isOf = ({ dataDirectoryId }: Holder, held: KeyValue) => holderOf(held)?.dataDirectoryId === dataDirectoryId;

const nameOf = (node: number | undefined): string => (node === undefined ? 'another node' : `node ${node}`);

/** Logs why this node stands by: as a warning only where an operator must help. */
function say(log: Logger, { why, needs }: StandByReason): void {
  const text = `${why}; this node stands by`;
  if (needs === 'help') log.warn(text);
  else log.info(text);
}

function holderOf({ value }: KeyValue): ClaimHolder | undefined {
  try {
    return JSON.parse(value.toString()) as ClaimHolder; // every field is looked at before use
  } catch {
    return undefined;
  }
}
