// The clients of a simulated cluster. They write, read, renew leases and watch on any running node, and record the
// responses.

import { assert } from '@robustmq/stdx/assert';
import type { Prng } from '@robustmq/stdx/prng';
import type { WatchBatch } from '../../client/meta-client-interface.js';
import { MetaError } from '../../errors.js';
import type { CommandResult } from '../../state/command.js';
import type { RegisterInput } from '../linearizability-key-model.js';
import { History, type RegisterHistory, recordOperation } from '../operation-history.js';
import type { ObservedWatch } from '../watch-validators.js';
import type { SimWorld } from './sim-event-loop.js';
import type { NodeInstance, SimNode } from './sim-node.js';

export interface SimClientsDeps {
  readonly world: SimWorld;
  readonly prng: Prng;
  readonly nodes: readonly SimNode[];
  readonly clients: number;
  readonly keys: number;
  /** The mean delay between a client's calls, in milliseconds. */
  readonly pauseMs: number;
  /** The fastest clock rate, which bounds how early a lease may expire. */
  readonly fastestRate: number;
  /** Whether the node is a member after healing. */
  readonly isMember: (node: SimNode) => boolean;
  readonly violated: (error: unknown) => void;
}

interface OpenCall {
  readonly node: SimNode;
  readonly instance: number;
  readonly sinceMs: number;
}

type WatchDraft = { -readonly [Field in keyof ObservedWatch]: ObservedWatch[Field] } & {
  readonly batches: WatchBatch[];
};

export const KEY_PREFIX = 'key-';
const WATCH_MS = 4_000;
const LEASE_PREFIX = 'lease/';

export class SimClients {
  readonly #deps: SimClientsDeps;
  readonly history: RegisterHistory = new History();
  readonly watches: WatchDraft[] = [];
  /** Each watcher's latest watch, which runs until the end. */
  readonly #current = new Map<string, WatchDraft>();
  readonly #open = new Set<OpenCall>();
  /** The simulated time until which each lease is guaranteed. */
  readonly #promises = new Map<string, number>();
  readonly #ended = new Map<string, number>();
  #values = 0;
  #leasesEnded = 0;
  #isStopped = false;

  constructor(deps: SimClientsDeps) {
    this.#deps = deps;
  }

  get leasesEnded(): number {
    return this.#leasesEnded;
  }

  get openWatches(): Iterable<WatchDraft> {
    return this.#current.values();
  }

  get keys(): readonly string[] {
    return Array.from({ length: this.#deps.keys }, (_, i) => `${KEY_PREFIX}${i}`);
  }

  start(): void {
    for (let i = 0; i < this.#deps.clients; i++)
      this.#run(this.#writeAndRead(`client ${i}`, this.#deps.prng.fork(`client ${i}`)));
    for (let i = 0; i < 2; i++) this.#run(this.#keepLeases(this.#deps.prng.fork(`lease ${i}`)));
    for (let i = 0; i < 2; i++) this.#run(this.#watch(`watch ${i}`, this.#deps.prng.fork(`watch ${i}`)));
  }

  /** Stops new calls. Watches continue. */
  stop(): void {
    this.#isStopped = true;
  }

  /** Returns a call that has been pending for too long on a live node. */
  stuckCall(longestMs: number): OpenCall | undefined {
    const { nowMs } = this.#deps.world;
    for (const call of this.#open) {
      const { life: instance, pausedUntilMs } = call.node.host;
      // Count from the end of the last pause, because a paused node cannot settle calls.
      if (call.instance === instance && nowMs - Math.max(call.sinceMs, pausedUntilMs) > longestMs) return call;
    }
    return undefined;
  }

  /** Called with every node's applied results. Checks that no lease expires early. */
  applied(results: readonly CommandResult[]): void {
    for (const result of results) {
      if (result.kind !== 'lease-revoked' || this.#ended.has(result.id)) continue;
      this.#ended.set(result.id, this.#deps.world.nowMs);
      this.#leasesEnded++;
      this.#checkLease(result.id);
    }
  }

  /** The guaranteed lifetime of each lease, by id. */
  get promises(): ReadonlyMap<string, number> {
    return this.#promises;
  }

  async #writeAndRead(name: string, prng: Prng): Promise<void> {
    while (!this.#isStopped) {
      await this.#pause(prng, this.#deps.pauseMs);
      const found = this.#pick(prng);
      if (!found) continue;
      const key = prng.pick(this.keys);
      const input = this.#input(key, prng);
      const call = recordOperation(this.history, { name, client: found.instance.client }, { key, input });
      await this.#settled(found, call);
    }
  }

  #input(key: string, prng: Prng): RegisterInput {
    const value = `v${this.#values++}`;
    const drawn = prng.next();
    if (drawn < 0.4) return { op: 'get' };
    if (drawn < 0.75) return { op: 'put', value };
    if (drawn < 0.85) return { op: 'delete' };
    const seen = this.history.records.findLast(
      (record) => record.partition === key && record.output?.op === 'get',
    )?.output;
    return { op: 'cas', expected: seen?.op === 'get' ? seen.seen?.value : undefined, value };
  }

  async #keepLeases(prng: Prng): Promise<void> {
    while (!this.#isStopped) {
      await this.#pause(prng, 1000);
      const found = this.#pick(prng);
      if (!found) continue;
      const ttlMs = prng.between(800, 5000);
      const invokedMs = this.#deps.world.nowMs;
      const lease = await this.#attempt(found, found.instance.client.grantLease(ttlMs));
      if (!lease) continue;
      this.#promise(lease.id, invokedMs, ttlMs);
      const key = `${LEASE_PREFIX}${lease.id}`;
      await this.#attempt(found, found.instance.client.put(key, Buffer.from(lease.id), { lease: lease.id }));
      for (let i = prng.between(0, 8); i > 0; i--) {
        await this.#pause(prng, ttlMs / 3);
        const keeper = this.#pick(prng);
        if (!keeper) continue;
        const askedMs = this.#deps.world.nowMs;
        const kept = await this.#attempt(keeper, keeper.instance.client.keepLeaseAlive(lease.id));
        if (kept) this.#promise(lease.id, askedMs, kept.ttlMs);
      }
    }
  }

  #promise(id: string, fromMs: number, ttlMs: number): void {
    const untilMs = fromMs + ttlMs / this.#deps.fastestRate;
    this.#promises.set(id, Math.max(untilMs, this.#promises.get(id) ?? 0));
    this.#checkLease(id);
  }

  #checkLease(id: string): void {
    const endedMs = this.#ended.get(id);
    const untilMs = this.#promises.get(id);
    if (endedMs === undefined || untilMs === undefined || endedMs >= untilMs) return;
    // Reports a violation.
    this.#deps.violated(new Error(`the lease ${id} was to live until ${untilMs} and ended at ${endedMs}`));
  }

  async #watch(name: string, prng: Prng): Promise<void> {
    let watch = this.#observed(name, 1);
    for (;;) {
      const found = this.#pick(prng);
      if (!found) {
        await this.#pause(prng, 100);
        continue;
      }
      const last = watch.batches.at(-1);
      const fromRevision = last ? last.revision + 1 : (watch.fromRevision ?? 1);
      const end = await this.#follow(watch, found, fromRevision);
      if (end !== 'compacted') continue;
      const listed = await this.#attempt(found, found.instance.client.range({ prefix: '' }));
      if (listed) watch = this.#observed(name, listed.revision + 1);
    }
  }

  #observed(name: string, fromRevision: number): WatchDraft {
    const watch = { name: `${name} from ${fromRevision}`, fromRevision, selects: () => true, batches: [] };
    this.watches.push(watch);
    this.#current.set(name, watch);
    return watch;
  }

  /** Follows a watch for a limited time, because a watch on a removed node would receive nothing more. */
  async #follow(watch: WatchDraft, { instance }: Found, fromRevision: number): Promise<'compacted' | 'ended'> {
    const ended = Promise.race([instance.died, this.#deps.world.passed(WATCH_MS, { source: 'script' })]).then(
      () => undefined,
    );
    const iterator = instance.client.watch({ prefix: '' }, { fromRevision })[Symbol.asyncIterator]();
    for (;;) {
      try {
        const next = await Promise.race([iterator.next(), ended]);
        if (next === undefined || next.done) {
          await iterator.return?.();
          return 'ended';
        }
        watch.batches.push(next.value);
      } catch (error) {
        if (!(error instanceof MetaError) || error.code !== 'COMPACTED') throw error;
        return 'compacted';
      }
    }
  }

  /** Resolves with the call's result, or with undefined if it was rejected or the process died. */
  async #attempt<T>(found: Found, call: Promise<T>): Promise<T | undefined> {
    const quiet = call.catch((error: unknown) => {
      if (error instanceof MetaError) return undefined;
      throw error;
    });
    return this.#settled(found, quiet);
  }

  async #settled<T>({ node, instance }: Found, call: Promise<T>): Promise<T | undefined> {
    const open: OpenCall = { node, instance: node.host.life, sinceMs: this.#deps.world.nowMs };
    this.#open.add(open);
    try {
      return await Promise.race([call, instance.died.then(() => undefined)]);
    } finally {
      this.#open.delete(open);
    }
  }

  #pick(prng: Prng): Found | undefined {
    const node = prng.pick(this.#deps.nodes);
    if (this.#isStopped && !this.#deps.isMember(node)) return undefined;
    const { running: instance } = node;
    return instance && { node, instance };
  }

  #pause(prng: Prng, meanMs: number): Promise<void> {
    const drawnMs = -Math.log(1 - prng.next()) * meanMs;
    return this.#deps.world.passed(drawnMs, { source: 'script' });
  }

  #run(client: Promise<void>): void {
    assert(!this.#isStopped, 'clients start once');
    client.catch((error: unknown) => this.#deps.violated(error));
  }
}

interface Found {
  readonly node: SimNode;
  readonly instance: NodeInstance;
}
