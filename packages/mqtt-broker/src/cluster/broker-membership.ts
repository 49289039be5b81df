// Keeps the place of this broker on the list (broker-list.ts), and takes brokers off the list that have ended.
//
// Invariants:
//   - Each start draws an epoch above all before it, and the metadata and storage refuse a broker that is off the list
//     before another one takes what it had.
//   - Each step of taking a broker off is harmless when it is repeated: all others do it at the same time.
//   - The lease is counted from when its renewal was sent, by the clock of this process: until it ends no other broker
//     can have taken this one for dead for want of it. After a suspend only the wall clock tells that (moment.ts).

import {
  type Compare,
  type Fence,
  FencedMetaClient,
  type LeaseId,
  LeaseRenewer,
  type MetaClient,
  MetaError,
  raiseFence,
  unchanged,
} from '@robustmq/meta-raft/client';
import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { isOver, later, type Moment, momentOf } from '@robustmq/stdx/moment';
import { type ShardStorage, StorageError } from '@robustmq/storage-adapter';
import { WatchedPrefix } from '../metadata/watched-prefix.js';
import {
  BROKER_KEYS,
  type BrokerLife,
  type BrokerState,
  decodeBroker,
  decodeLife,
  encodeBroker,
  encodeLife,
  isRefused,
  type ListedBroker,
  type Unheard,
  whoLeaves,
} from './broker-list.js';

/** A machine that died is off the list after it. */
export const LEASE_MS = 10_000;
const RENEW_MS = 2_500;
const AGAIN_MS = 500;
/**
 * A broker that is cut off may be off the list and still serve its clients for this long: until it has heard no other
 * broker for 15 s.
 */
export const SERVES_ON_MS = 15_000;
/**
 * Brokers that do not hear a broker any more write that down one after the other. Which broker has to leave is decided
 * after this time, when all have written, and not from the first note.
 */
const SAID_BY_ALL_MS = 2_000;
/**
 * Time limit for telling the others that this broker ends. Without a majority of the metadata that is impossible, and
 * does not hold up its stop.
 */
const LEAVE_MS_MAX = 500;

assert(3 * RENEW_MS < LEASE_MS, 'two renewals may fail before a broker is off the list');

export interface MembershipDeps {
  readonly meta: MetaClient;
  /** The metadata that have the sessions; may be `meta`. */
  readonly sessions: MetaClient;
  readonly storages: readonly ShardStorage[];
  readonly clock: Clock;
  readonly logger: Logger;
  /** Called when other brokers have come or gone, or a life is over. */
  readonly onChange: () => void;
  /** Called when this broker is off the list. */
  readonly onLost: (error: unknown) => void;
}

export interface OwnPlace {
  readonly node: number;
  readonly address: string;
}

export class BrokerMembership {
  readonly #deps: MembershipDeps;
  readonly #place: OwnPlace;
  readonly epoch: number;
  readonly #fence: Fence;
  readonly #brokers = new Map<number, ListedBroker>();
  readonly #lives = new Map<number, BrokerLife>();
  /** The highest epoch that is known here, also of a life that is forgotten. */
  #newest: number;
  readonly #watches: WatchedPrefix[] = [];
  /** The epochs of brokers that this one is taking off the list. */
  readonly #ending = new Set<number>();
  /** By epoch, since when a broker has to leave that others do not hear. */
  readonly #silentSinceMs = new Map<number, number>();
  readonly #lease: LeaseId;
  readonly #renewer: LeaseRenewer;
  #state: BrokerState = 'joining';
  #unheard: ReadonlyMap<number, Unheard> = new Map();
  /** The entry on the list as it was written last. */
  #written = '';
  #writing: Promise<void> = Promise.resolve();
  /** Waits for the one that is under way. */
  #nextWrite: Promise<void> | undefined;
  #closed: 'no' | 'yes' = 'no';
  readonly #leaving = new AbortController();

  private constructor(place: OwnPlace, deps: MembershipDeps, drawn: DrawnEpoch) {
    this.#place = place;
    this.#deps = deps;
    this.epoch = drawn.epoch;
    this.#newest = drawn.epoch;
    this.#fence = { key: fenceOf(place.node), epoch: drawn.epoch };
    this.#lease = drawn.lease;
    const onFailed = (error: unknown) => {
      deps.logger.debug({ error: errorMessage(error) }, 'the place on the list of brokers was not renewed');
      this.#onFailed(error);
    };
    const onRenewed = () => {
      if (this.#written !== this.#text()) this.#write().catch(onFailed);
    };
    this.#renewer = new LeaseRenewer(
      { ttlMs: LEASE_MS, renewEveryMs: RENEW_MS },
      { meta: deps.meta, clock: deps.clock, onRenewed, onFailed, onExpired: onFailed },
    );
    this.#renewer.adopt(drawn.lease, drawn.heldUntil);
  }

  /**
   * Resolves when this broker is on the list, and whatever ran on this node before is refused; with nothing where
   * `expected` does not hold any more. Errors: MetaError, StorageError.
   */
  static async join(
    place: OwnPlace,
    deps: MembershipDeps,
    expected: readonly Compare[] = [],
  ): Promise<BrokerMembership | undefined> {
    const drawn = await drawEpoch(place, deps, expected);
    if (drawn === undefined) return undefined;
    const membership = new BrokerMembership(place, deps, drawn);
    try {
      await membership.#begin();
    } catch (error) {
      await membership.leave();
      throw error;
    }
    return membership;
  }

  /** Until this time no other broker can have taken this one for dead for want of its lease. */
  get heldUntil(): Moment {
    return this.#renewer.heldUntil;
  }

  /** The other brokers on the list. */
  get others(): readonly ListedBroker[] {
    return this.all.filter(({ epoch }) => epoch !== this.epoch);
  }

  get all(): readonly ListedBroker[] {
    return [...this.#brokers.values()].filter(({ epoch }) => !this.#isOver(epoch));
  }

  /**
   * Whether the broker is on the list. Epochs become known in their order, so one above all known epochs counts as
   * listed.
   */
  isListed(epoch: number): boolean {
    return epoch > this.#newest || this.all.some((broker) => broker.epoch === epoch);
  }

  /** Whether the life of this epoch is over. That may be known before its place on the list is free. */
  #isOver(epoch: number): boolean {
    const life = this.#lives.get(epoch);
    return life === undefined ? epoch < this.#newest : life.state === 'fenced';
  }

  /** The epochs of all lives of which a broker may still need something. */
  get lives(): readonly number[] {
    return [...this.#lives.keys()];
  }

  /** Lives of other brokers that are over, and for which nothing can be written any more. */
  get ended(): readonly BrokerLife[] {
    return [...this.#lives.values()].filter(({ epoch, state }) => state === 'fenced' && epoch !== this.epoch);
  }

  /** Whether a broker is off the list, or about to be, that may still write. */
  get isSettling(): boolean {
    return [...this.#lives.values()].some(({ epoch, state }) => state === 'running' && !this.isListed(epoch));
  }

  /** Changes through it are refused once this broker is off the list. */
  behindFence(meta: MetaClient): MetaClient {
    return new FencedMetaClient(meta, this.#fence);
  }

  /**
   * Whether a renewal has had no answer for RENEW_MS. The metadata answers them within milliseconds, however much is
   * written, because they queue behind nothing. Says nothing of sessions that are kept elsewhere.
   */
  get isMetaSilent(): boolean {
    const { meta, sessions, clock } = this.#deps;
    return sessions === meta && clock.now() - this.#renewer.unansweredSinceMs >= RENEW_MS;
  }

  /** A renewal is sent now, where none is under way. */
  askMeta(): void {
    this.#renewer.renewNow();
  }

  /** Tells the others that they may count on this broker. Errors: MetaError. */
  async serve(): Promise<void> {
    assert(this.#state === 'joining', 'a broker joins until the others may count on it');
    this.#state = 'serving';
    await this.#write();
  }

  /** Whether clients may come. The others hear of it as soon as the metadata can be written. */
  takeClients(answer: 'yes' | 'no'): void {
    this.#state = answer === 'yes' ? 'serving' : 'drained';
    const { node } = this.#place;
    const own = this.#brokers.get(node);
    if (own !== undefined) this.#brokers.set(node, { ...own, state: this.#state });
    void this.#write().catch(() => {}); // the next renewal does it again
  }

  /**
   * Called when the metadata, or another broker that reaches it, says that this broker is off the list: it does not
   * come back to it.
   */
  removed(): void {
    this.#lost(new MetaError('FENCED', 'the others have taken this broker off the list'));
  }

  /**
   * Gives up the place on the list, because neither the metadata nor another broker is heard: the others have gone on
   * without this broker.
   */
  giveUp(): void {
    this.#lost(new MetaError('UNAVAILABLE', 'neither the metadata nor another broker was heard for 15 s'));
  }

  /** Writes on the list which brokers this one does not hear, by epoch. */
  report(unheard: ReadonlyMap<number, Unheard>): void {
    assert(!unheard.has(this.epoch), 'a broker hears itself: else it would be a reason for it to leave');
    this.#unheard = unheard;
    if (this.#text() !== this.#written) void this.#write().catch(() => {}); // the next look does it again
    if (isOver(this.heldUntil, this.#deps.clock)) this.askMeta(); // after a suspend the next renewal may be far away
    this.#look();
  }

  /** Removes the epoch of a broker that has ended, once nobody needs anything of it. */
  async forget(epoch: number): Promise<void> {
    assert(epoch !== this.epoch, 'what a life has left is needed while it runs');
    await this.#fenced.delete({ key: BROKER_KEYS.epochs + epoch });
    this.#lives.delete(epoch);
  }

  /** Takes this broker off the list, because it stops in order. */
  async leave(): Promise<void> {
    this.#closed = 'yes';
    this.#renewer.stop();
    for (const watch of this.#watches) watch.close();
    const timer = this.#deps.clock.setTimer(LEAVE_MS_MAX, () => this.#leaving.abort());
    await this.#writing;
    await this.#renewer.revoke({ signal: this.#leaving.signal }).catch(() => {}); // it runs out by itself
    timer.cancel();
  }

  get #fenced(): MetaClient {
    return this.behindFence(this.#deps.meta);
  }

  async #begin(): Promise<void> {
    const { sessions, storages } = this.#deps;
    await raiseFence(sessions, this.#fence);
    for (const storage of storages)
      await storage.claim({ writer: writerOf(this.#place.node), epoch: this.epoch }, (refusal) => this.#lost(refusal));
    await Promise.all([
      this.#watch(BROKER_KEYS.brokers, (key, value) => {
        const broker = value && decodeBroker(key, value);
        if (broker === undefined) this.#brokers.delete(key);
        else this.#brokers.set(key, broker);
      }),
      this.#watch(BROKER_KEYS.epochs, (key, value) => {
        if (value === undefined) {
          this.#lives.delete(key);
          return;
        }
        this.#lives.set(key, decodeLife(key, value));
        this.#newest = Math.max(this.#newest, key);
      }),
    ]);
    this.#changed();
  }

  async #watch(prefix: string, onEntry: (key: number, value: Buffer | undefined) => void): Promise<void> {
    const { meta, clock, logger } = this.#deps;
    const onChange = (changes: ReadonlyMap<string, Buffer | undefined>) => {
      for (const [key, value] of changes) onEntry(Number(key), value);
      this.#changed();
    };
    const watch = await WatchedPrefix.open(prefix, { meta, clock, logger, onChange });
    if (this.#closed === 'yes') watch.close();
    else this.#watches.push(watch);
    assert(this.#watches.length <= 2, 'the list and the lives are followed, and nothing else');
  }

  #changed(): void {
    if (this.#closed === 'yes') return;
    // The free place on the list and the end of this life may become known in either order.
    if (this.#watches.length === 2 && !this.isListed(this.epoch)) {
      this.removed();
      return;
    }
    this.#deps.onChange();
    this.#look();
  }

  /** Takes brokers off the list that have to leave, and finishes with those whose lease ran out. */
  #look(): void {
    if (this.#watches.length < 2) return; // not everything is known yet
    const leaving = this.#whoLeavesNow();
    for (const life of this.#lives.values()) {
      const mayHaveEnded = life.epoch !== this.epoch && life.state === 'running';
      if (mayHaveEnded && (leaving.includes(life.epoch) || !this.isListed(life.epoch))) void this.#end(life);
    }
  }

  #whoLeavesNow(): readonly number[] {
    const { all } = this;
    const nowMs = this.#deps.clock.now();
    const leaving = whoLeaves(all).map(({ epoch }) => epoch);
    for (const epoch of this.#silentSinceMs.keys()) if (!leaving.includes(epoch)) this.#silentSinceMs.delete(epoch);
    return leaving.filter((epoch) => {
      if (all.some((one) => isRefused(one, { epoch }))) return true; // its process has ended
      const sinceMs = this.#silentSinceMs.get(epoch) ?? nowMs;
      this.#silentSinceMs.set(epoch, sinceMs);
      return nowMs - sinceMs >= SAID_BY_ALL_MS;
    });
  }

  async #end(life: BrokerLife): Promise<void> {
    if (this.#ending.has(life.epoch)) return;
    this.#ending.add(life.epoch);
    const { clock, logger } = this.#deps;
    try {
      await this.#takeOff(life);
    } catch (error) {
      logger.warn(
        { node: life.node, error: errorMessage(error) },
        'a broker that has ended could not be taken off the list: trying again',
      );
      clock.setTimer(AGAIN_MS, () => {
        this.#ending.delete(life.epoch);
        if (this.#closed === 'no') this.#look();
      });
      return;
    }
    this.#ending.delete(life.epoch);
  }

  async #takeOff({ epoch, node }: BrokerLife): Promise<void> {
    assert(epoch !== this.epoch, 'a broker does not take itself off the list');
    const { meta, sessions, storages, clock, logger } = this.#deps;
    const next = { key: fenceOf(node), epoch: epoch + 1 };
    const keys = { listed: BROKER_KEYS.brokers + node, life: BROKER_KEYS.epochs + epoch };
    const [listed, fence, life] = await Promise.all([meta.get(keys.listed), meta.get(next.key), meta.get(keys.life)]);
    if (life === undefined) return; // others were faster
    const { state, lostAtMs } = decodeLife(epoch, life.value); // one of them may have raised the fence
    if (state === 'fenced') return;
    const stands = listed && decodeBroker(node, listed.value)?.epoch === epoch;
    if (stands && !whoLeaves(this.all).some((one) => one.epoch === epoch)) return; // it has just come
    const hasRestarted = Number(fence?.value.toString() ?? 0) > epoch;
    const mayServeOn = !hasRestarted && !this.all.some((one) => isRefused(one, { epoch }));
    const known = { node, epoch, lostAtMs: lostAtMs ?? clock.wallTime() + (mayServeOn ? SERVES_ON_MS : 0) };
    const { succeeded } = await this.#fenced.transact({
      when: [unchanged(keys.listed, listed), unchanged(next.key, fence), unchanged(keys.life, life)],
      then: [
        ...(hasRestarted ? [] : [{ put: { key: next.key, value: Buffer.from(String(next.epoch)) } }]),
        ...(stands ? [{ delete: { key: keys.listed } }] : []),
        { put: { key: keys.life, value: encodeLife({ ...known, state: 'running' }) } },
      ],
    });
    if (!succeeded) return; // another one was faster; the change comes, and with it the next look
    await raiseFence(sessions, next).catch(unlessHigher);
    for (const storage of storages)
      await storage.fence({ writer: writerOf(node), epoch: next.epoch }).catch(unlessHigher);
    const { succeeded: isFirst } = await this.#fenced.transact({
      // if another broker has deleted the key, nothing needs it any more: it stays away
      when: [{ key: keys.life, target: 'createRevision', is: 'greater', than: 0 }],
      then: [{ put: { key: keys.life, value: encodeLife({ ...known, state: 'fenced' }) } }],
    });
    if (isFirst) logger.info({ node, epoch }, 'a broker has ended, or is cut off: its sessions are taken over');
  }

  #text(): string {
    const { node, address } = this.#place;
    return encodeBroker({ node, address, epoch: this.epoch, state: this.#state, unheard: this.#unheard }).toString();
  }

  /**
   * Writes this broker's entry. A write that waits takes the newest entry when it begins, so at most one waits, however
   * long the metadata is away.
   */
  #write(): Promise<void> {
    if (this.#nextWrite !== undefined) return this.#nextWrite;
    const write = this.#writing.then(async () => {
      this.#nextWrite = undefined;
      const text = this.#text();
      const { signal } = this.#leaving;
      await this.#fenced.put(BROKER_KEYS.brokers + this.#place.node, Buffer.from(text), { lease: this.#lease, signal });
      this.#written = text;
    });
    this.#nextWrite = write;
    this.#writing = write.catch((error: unknown) => {
      this.#written = ''; // it may still be applied
      this.#onFailed(error);
    });
    return write;
  }

  #onFailed(error: unknown): void {
    // Without its lease this broker is off the list, and the others have dropped its state: its peers would not fit
    // theirs.
    if (error instanceof MetaError && (error.code === 'FENCED' || error.code === 'LEASE_NOT_FOUND')) this.#lost(error);
  }

  #lost(error: unknown): void {
    if (this.#closed === 'yes') return;
    this.#closed = 'yes';
    this.#renewer.stop();
    for (const watch of this.#watches) watch.close();
    this.#deps.onLost(error);
  }
}

interface DrawnEpoch {
  readonly epoch: number;
  readonly lease: LeaseId;
  readonly heldUntil: Moment;
}

async function drawEpoch(
  { node, address }: OwnPlace,
  { meta, clock }: MembershipDeps,
  expected: readonly Compare[],
): Promise<DrawnEpoch | undefined> {
  const sent = momentOf(clock);
  const granting = meta.grantLease(LEASE_MS);
  const keys = [BROKER_KEYS.newest, fenceOf(node)] as const;
  for (;;) {
    const [{ id: lease, ttlMs }, newest, fence] = await Promise.all([granting, ...keys.map((key) => meta.get(key))]);
    const last = Math.max(...[newest, fence].map((found) => Number(found?.value.toString() ?? 0)));
    // storage may remember epochs of metadata that was lost
    const epoch = Math.max(last + 1, Math.floor(clock.wallTime()));
    const own = { node, epoch, address, state: 'joining', unheard: new Map() } as const;
    const { succeeded } = await meta.transact({
      when: [unchanged(keys[0], newest), unchanged(keys[1], fence), ...expected],
      then: [
        ...keys.map((key) => ({ put: { key, value: Buffer.from(String(epoch)) } })),
        {
          put: {
            key: BROKER_KEYS.epochs + epoch,
            value: encodeLife({ node, epoch, lostAtMs: undefined, state: 'running' }),
          },
        },
        { put: { key: BROKER_KEYS.brokers + node, value: encodeBroker(own), lease } },
      ],
    });
    if (succeeded) return { epoch, lease, heldUntil: later(sent, ttlMs) };
    if (
      expected.length > 0 &&
      !(await meta.transact({ when: expected, then: [{ get: { key: keys[0] } }] })).succeeded
    ) {
      await meta.revokeLease(lease);
      return undefined;
    }
    // Otherwise another broker drew an epoch: epochs only rise, so this ends.
  }
}

const fenceOf = (node: number): string => BROKER_KEYS.fences + node;
const writerOf = (node: number): string => `broker/${node}`;

/** Ignores the error of a lower epoch: the node has started again, or another broker was faster. */
function unlessHigher(error: unknown): void {
  const isHigher =
    (error instanceof MetaError && error.code === 'FENCED') ||
    (error instanceof StorageError && error.code === 'CLAIM_FENCED');
  if (!isHigher) throw error;
}
