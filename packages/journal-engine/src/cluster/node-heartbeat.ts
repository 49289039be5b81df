// A journal node among others, in meta: it says that it lives, takes over what it is told to, removes what it is told
// to, and, if it is the one, looks after the others (replication-auditor.ts).
//
// Invariants:
//   - `journal/live/<node>` stands only while the lease of this process is kept alive: others may take it for gone when
//     it does not. Being taken for gone costs a node its shards and nothing else: fences are at the replicas.
//   - At most one node audits: the key with its lease says who. Two that both believe it only do work twice, for every
//     change they make is a transaction.

import { LeaseRenewer, type MetaClient, type WatchEvent } from '@robustmq/meta-raft/client';
import { assert } from '@robustmq/stdx/assert';
import { MiB } from '@robustmq/stdx/byte-size';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { pause, waitAtMost } from '@robustmq/stdx/pause';
import type { Prng } from '@robustmq/stdx/prng';
import { encodeRecord, JOURNAL_KEYS, type LiveRecord } from '../model/meta-records.js';
import type { NodeDirectory } from '../registry/node-directory.js';
import { KeyWatch } from './key-watch.js';
import { FullNodes } from './peer-disk-warnings.js';
import type { Auditor } from './replication-auditor.js';
import type { FileRemoval } from './segment-file-cleanup.js';
import type { TakeOverQueue } from './takeover-queue.js';

export interface NodeRoundsOptions {
  readonly nodeId: number;
  readonly livenessMs: number;
}

export interface NodeRoundsDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly meta: MetaClient;
  readonly directory: NodeDirectory;
  readonly auditor: Auditor;
  readonly queue: TakeOverQueue;
  /** The record of this node; undefined while it can hold and write nothing. */
  readonly self: () => LiveRecord | undefined;
  readonly removal: FileRemoval;
  readonly prng: Prng;
  /** Looks for shards that are this node's to write and that it does not. */
  readonly lookAfterOwn: () => Promise<void>;
  /** Leaves the shards that this node writes and that are another's by now. */
  readonly leaveOvertaken: () => Promise<void>;
}

/** How often the lease is renewed while it lasts: it survives two lost renewals. */
const BEATS_PER_LIFE = 4;
/**
 * Others choose disks by their free space in steps of gigabytes: less than this is not worth a write of the metadata.
 */
const FREE_STEP_BYTES = 64 * MiB;
/**
 * Time limit for the last calls to the metadata at a stop. Without a majority of the metadata a call takes ten seconds,
 * and the end could not be told anyway.
 */
const STOP_MS_MAX = 1_000;
const ROUNDS_BETWEEN_REMOVALS = 30;
/** A sweep reads all of the registry. */
const ROUNDS_BETWEEN_SWEEPS = 800;
/** Requests to take a shard over that are removed at one time: enough to share the syncs of the metadata. */
const FORGOTTEN_AT_ONCE = 128;
/** The name of these rounds in the log. */
const ROUND = "this node's round with meta";
const AS_KNOWN_HERE = { consistency: 'serializable' } as const;

export class NodeRounds {
  readonly #options: NodeRoundsOptions;
  readonly #deps: NodeRoundsDeps;
  readonly #lease: LeaseRenewer;
  #renewal: 'works' | 'fails' = 'works';
  /** The call that tells the others of this node. One at a time, because each may grant a lease. */
  #telling: Promise<void> | undefined;
  /** The record of this node that the others have as long as the lease lasts. */
  #told: string | undefined;
  #timer: Timer | undefined;
  #round: Promise<void> = Promise.resolve();
  #pace: 'waits' | 'runs' | 'runs, and once more' = 'waits';
  readonly #watches: readonly KeyWatch[];
  #rounds = 0;
  readonly #ended = new AbortController();
  #audits = false;
  readonly #underWay = new Set<string>();
  /** The work that did not get on the last time: that is said once, however often it is tried. */
  readonly #stuck = new Set<string>();
  readonly #fullNodes: FullNodes;
  /** Whether something changed since the last audit began. */
  #hasNews = false;

  constructor(options: NodeRoundsOptions, deps: NodeRoundsDeps) {
    this.#options = options;
    this.#deps = deps;
    this.#fullNodes = new FullNodes(options.nodeId, deps.logger);
    this.#lease = new LeaseRenewer(
      { ttlMs: options.livenessMs, renewEveryMs: options.livenessMs / BEATS_PER_LIFE },
      {
        meta: deps.meta,
        clock: deps.clock,
        onRenewed: () => {
          this.#renewal = 'works';
        },
        onFailed: (error) => {
          this.#renewal = 'fails';
          this.#roundFailed(error);
        },
        onExpired: () => void this.#rejoin(),
      },
    );
    const comesOrGoes = (event: WatchEvent) =>
      event.type === 'delete' || event.kv.createRevision === event.kv.modRevision;
    this.#watches = [JOURNAL_KEYS.live, JOURNAL_KEYS.unreached, JOURNAL_KEYS.takeOvers(options.nodeId)].map(
      (prefix) =>
        new KeyWatch(prefix, {
          ...deps,
          changed: (events) => {
            if (!events.some(comesOrGoes)) return;
            this.#hasNews = true;
            this.#begin();
          },
        }),
    );
  }

  get audits(): boolean {
    return this.#audits;
  }

  get #stopped(): boolean {
    return this.#ended.signal.aborted;
  }

  /** Resolves after the first round, whatever came of it. */
  async start(): Promise<void> {
    assert(this.#rounds === 0, 'the rounds of a node begin once');
    for (const watch of this.#watches) watch.start();
    this.#begin();
    await this.#round;
  }

  /** Ends the rounds: the others take this node for gone, and it takes part in nothing new. */
  async stop(): Promise<void> {
    this.#ended.abort();
    this.#audits = false;
    this.#timer?.cancel();
    this.#lease.stop();
    for (const watch of this.#watches) watch.stop();
    await waitAtMost(this.#deps.clock, STOP_MS_MAX, this.#leave());
  }

  async #leave(): Promise<void> {
    await this.#round;
    await this.#telling?.catch(() => {}); // a renewal may have begun it, and it may have got a lease
    await this.#lease.revoke().catch(() => {}); // it expires by itself
  }

  /** A round now; the next one follows at its time, or at once when something came up meanwhile. */
  #begin(): void {
    if (this.#stopped) return;
    if (this.#pace !== 'waits') {
      this.#pace = 'runs, and once more';
      return;
    }
    this.#pace = 'runs';
    this.#timer?.cancel();
    this.#round = this.#runRound().then(() => {
      assert(this.#pace !== 'waits', 'there is one round at a time');
      const isDue = this.#pace === 'runs, and once more';
      this.#pace = 'waits';
      if (this.#stopped) return;
      const pauseMs = isDue ? 0 : this.#options.livenessMs / BEATS_PER_LIFE;
      this.#timer = this.#deps.clock.setTimer(pauseMs, () => this.#begin());
    });
  }

  async #runRound(): Promise<void> {
    this.#rounds++;
    try {
      if (this.#lease.id === undefined) await this.#tell();
      // Both calls end before the next round begins.
      for (const done of await Promise.allSettled([this.#tell(), this.#look()]))
        if (done.status === 'rejected') throw done.reason;
      if (this.#renewal === 'works') this.#gotOn(ROUND);
    } catch (error) {
      this.#roundFailed(error);
    }
  }

  #roundFailed(error: unknown): void {
    this.#audits = false;
    this.#gaveUp(ROUND, error);
  }

  #gotOn(work: string): void {
    if (this.#stuck.delete(work)) this.#deps.logger.info(`${work} gets on again`);
  }

  #gaveUp(work: string, error: unknown): void {
    if (this.#stopped || this.#stuck.has(work)) return;
    this.#stuck.add(work);
    this.#deps.logger.warn(`${work} was given up, and is tried until it gets on: ${errorMessage(error)}`);
  }

  /**
   * Reads what this node has of the metadata: whatever changes there begins another round (#watches), and what is
   * done about it is a transaction.
   */
  async #look(): Promise<void> {
    const [audits] = await Promise.all([
      this.#holdsAuditorKey(),
      this.#lookForTakeOvers(),
      this.#deps.directory.load(AS_KNOWN_HERE),
    ]);
    if (this.#stopped) return; // nobody waited for the answer
    this.#fullNodes.look(this.#deps.directory.known);
    if (this.#rounds % ROUNDS_BETWEEN_REMOVALS === 0) {
      this.#beside('removal', () => this.#deps.removal.removeTombstoned());
      this.#beside('look at own shards', () => this.#deps.lookAfterOwn());
    }
    const ownId = this.#options.nodeId;
    const drains = this.#deps.directory.known.some(({ replica, mode }) => replica.node === ownId && mode === 'drains');
    // A node that drains is to be empty soon: with a file left over it could not start again once it was forgotten.
    if (this.#rounds % (drains ? ROUNDS_BETWEEN_REMOVALS : ROUNDS_BETWEEN_SWEEPS) === 0)
      this.#beside('sweep', () => this.#deps.removal.sweep());
    this.#audits = audits && this.#renewal === 'works';
    if (this.#audits) this.#beside('audit', () => this.#audit());
  }

  /** Long work beside the rounds, so that the lease is renewed meanwhile; one of a kind at a time. */
  #beside(kind: string, work: () => Promise<void>): void {
    if (this.#underWay.has(kind)) return;
    this.#underWay.add(kind);
    work()
      .then(() => this.#gotOn(kind))
      .catch((error: unknown) => this.#gaveUp(kind, error))
      .finally(() => {
        this.#underWay.delete(kind);
        if (this.#hasNews && this.#audits) this.#begin(); // it came up while an audit was under way
      });
  }

  async #audit(): Promise<void> {
    this.#hasNews = false;
    await this.#deps.auditor.runRound();
    this.#beside('repair', () => this.#deps.auditor.repair());
  }

  /** Registers again after the lease has expired. Never rejects. */
  async #rejoin(): Promise<void> {
    this.#told = undefined;
    this.#beside('look for shards that others took over', () => this.#leaveOvertaken());
    await this.#telling?.catch(() => {}); // a write in flight belongs to the expired lease
    await this.#tell().catch((error: unknown) => this.#roundFailed(error));
  }

  /**
   * Called when others took this node for gone: its readers would wait for records that are appended elsewhere. Leaves
   * the shards at once, and once more those that were being taken over just then.
   */
  async #leaveOvertaken(): Promise<void> {
    const { clock, leaveOvertaken } = this.#deps;
    await leaveOvertaken();
    await pause(clock, this.#options.livenessMs, this.#ended.signal);
    if (!this.#stopped) await leaveOvertaken();
  }

  #tell(): Promise<void> {
    this.#telling ??= this.#tellNews().finally(() => {
      this.#telling = undefined;
    });
    return this.#telling;
  }

  async #tellNews(): Promise<void> {
    const { meta } = this.#deps;
    const { nodeId } = this.#options;
    if (this.#stopped) return;
    const lease = this.#lease.id ?? (await this.#lease.acquire());
    if (this.#stopped) return;
    const key = JOURNAL_KEYS.liveNode(nodeId);
    const self = this.#deps.self();
    const news = self === undefined ? 'nothing' : inSteps(self);
    if (news === this.#told) return;
    this.#told = undefined; // until it is certain
    if (self) await meta.put(key, encodeRecord(self), { lease });
    else await meta.delete({ key });
    if (this.#lease.id === lease) this.#told = news; // else the key went with its lease
  }

  async #lookForTakeOvers(): Promise<void> {
    const { meta, queue } = this.#deps;
    const prefix = JOURNAL_KEYS.takeOvers(this.#options.nodeId);
    const { kvs } = await meta.range({ prefix }, AS_KNOWN_HERE);
    for (const { key, value } of kvs) queue.add(key.slice(prefix.length), new Set([value.toString()]));
    for (let at = 0; at < kvs.length; at += FORGOTTEN_AT_ONCE)
      await Promise.all(
        kvs.slice(at, at + FORGOTTEN_AT_ONCE).map(({ key, modRevision }) =>
          meta.transact({
            when: [{ key, target: 'modRevision', is: 'equal', than: modRevision }],
            then: [{ delete: { key } }],
          }),
        ),
      );
  }

  /** Whether this node is the one that audits. At most one has the key, as long as its lease lasts. */
  async #holdsAuditorKey(): Promise<boolean> {
    const { meta } = this.#deps;
    const key = JOURNAL_KEYS.auditor;
    const mine = String(this.#options.nodeId);
    const lease = this.#lease.id; // it may run out meanwhile, and a key without a lease would stay for ever
    if (lease === undefined) return false;
    const found = await meta.get(key, AS_KNOWN_HERE);
    if (found) return found.value.toString() === mine && found.lease === lease;
    const put = { key, value: Buffer.from(mine), lease };
    return (await meta.transact({ when: [{ key, target: 'version', is: 'equal', than: 0 }], then: [{ put }] }))
      .succeeded;
  }
}

/** A text that changes only when the record changes in something that other nodes act upon. */
function inSteps(record: LiveRecord): string {
  const step = (key: string, value: unknown) =>
    key === 'freeBytes' ? Math.floor(Number(value) / FREE_STEP_BYTES) : value;
  return JSON.stringify(record, step);
}
