// Collects the QoS 2 messages of share groups that sessions on any broker have taken over (transferred-offsets.ts). A broker
// needs them before it dispatches messages whose outcome it does not know: those of an earlier coordinator, of a stopped
// delegate, or of a member whose broker has stopped.
//
// Invariants:
//   - A transfer is in the session log of some broker until its group's committed cursor has passed it. The log of a stopped
//     broker is deleted only after a running one has copied its transfers.
//   - A stopped broker's log is read only once that broker is fenced, and before the running ones are asked. So a copy that
//     is made meanwhile is found too.
//   - A peer answers only when no earlier assignment can still be transferred. It returns the unsent ones of stopped
//     dispatchers (AssignmentSource), and waits for the writes of its session log.
//   - A wait for a peer ends with its eviction.

import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { pause } from '@robustmq/stdx/pause';
import { RateLimitedLog } from '@robustmq/stdx/rate-limited-log';
import { retryUntilAborted } from '@robustmq/stdx/retry';
import { SerialQueue } from '@robustmq/stdx/serial-queue';
import type { ShardId, ShardStorage } from '@robustmq/storage-adapter';
import { supportsFeature } from '../../cluster/broker-list.js';
import type { ClusterFacade } from '../../cluster/cluster-facade.js';
import { FrameType } from '../../cluster/inter-broker-wire-format.js';
import type { PeerConnection } from '../../cluster/peer-connection.js';
import type { Qos2SessionLog } from '../../sessions/state/qos2-session-log.js';
import type { GroupTransfers } from '../../sessions/state/session-log-entry.js';
import type { TransferredOffsets } from '../../sessions/state/transferred-offsets.js';
import { consumerOfGroupKey } from '../dispatch/share-backlog.js';
import { decodeTransferFrame, encodeTransferFrame, type TransferQuestion } from './transfer-frames.js';

interface TransferRecoveryDeps {
  readonly tenant: string;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly cluster: ClusterFacade;
  readonly storage: Pick<ShardStorage, 'committedOffsetsOf'>;
  readonly shards: { readonly ids: readonly ShardId[] };
  readonly transferred: TransferredOffsets;
  readonly sessionLog: () => Pick<Qos2SessionLog, 'settled' | 'appendTransfers'>;
  /** Reads the session log of a peer. Errors: StorageError. */
  readonly readLog: (epoch: number) => Promise<readonly GroupTransfers[]>;
  /** Resolves when the messages that local sessions have taken over are safe from trimming. */
  readonly pinned: () => Promise<unknown>;
}

const POLL_MS = 20;
const RETRY_MS = 100;

export class TransferRecovery {
  readonly #deps: TransferRecoveryDeps;
  readonly #log: RateLimitedLog;
  readonly #rounds = new SerialQueue();
  /** The round that has not begun yet. All callers share it. */
  #next: { readonly stopped: Set<number>; readonly done: Promise<void> } | undefined;
  /** The id of the last question, and the epochs of the peers that have not answered it. */
  #asked = { id: 0, silent: new Set<number>() };
  /** The last question of each peer, until this broker has seen the same brokers stop. */
  readonly #questions = new Map<PeerConnection, TransferQuestion>();
  /** The transfers in the logs of stopped brokers, by epoch. */
  readonly #ofStopped = new Map<number, Promise<readonly GroupTransfers[]>>();
  #isPruning = false;
  readonly #closed = new AbortController();

  constructor(deps: TransferRecoveryDeps) {
    this.#deps = deps;
    this.#log = new RateLimitedLog(deps.clock, deps.logger, { level: 'warn' });
  }

  /**
   * Resolves when this broker knows all earlier transfers, or stops. `stopped` is the epoch of a delegate that has left
   * the list. Never rejects.
   */
  gather(stopped?: number): Promise<void> {
    if (this.#next === undefined) {
      const epochs = new Set<number>();
      const done = this.#rounds.run(async () => {
        await undefined; // the other callers of this moment join
        this.#next = undefined;
        await this.#gather([...epochs]);
      });
      this.#next = { stopped: epochs, done };
    }
    if (stopped !== undefined) this.#next.stopped.add(stopped);
    return this.#next.done;
  }

  async #gather(stopped: readonly number[]): Promise<void> {
    const { clock } = this.#deps;
    const { signal } = this.#closed;
    const collect = async (): Promise<void> => {
      while (!signal.aborted && !(await this.#collect(stopped)));
    };
    const onRetry = (error: unknown): void =>
      this.#log.log({ error: errorMessage(error) }, 'a share group waits for the session log of another node');
    await retryUntilAborted(collect, { clock, delays: RETRY_MS, signal, onRetry });
  }

  /** Returns false if a broker has stopped meanwhile, whose log must be read too. Errors: StorageError. */
  async #collect(stopped: readonly number[]): Promise<boolean> {
    const { cluster, transferred, readLog, sessionLog } = this.#deps;
    await this.#until(() => !cluster.isSettling);
    const ended = cluster.ended.map(({ epoch }) => epoch);
    await Promise.all(ended.map((epoch) => this.#readStopped(epoch)));
    const peers = cluster.listed.filter(
      (one) => one.epoch !== cluster.epoch && supportsFeature(one, 'namedHandshakes'),
    );
    const asked = { id: this.#asked.id + 1, silent: new Set<number>() };
    this.#asked = asked;
    const question = encodeTransferFrame({ is: 'question', id: asked.id, coordinator: cluster.firstListed, stopped });
    for (const { epoch, state } of peers) {
      // A joining peer may take long to answer. It has no clients, but its log may have copies.
      if (state === 'joining') transferred.addAll(await readLog(epoch));
      else {
        asked.silent.add(epoch);
        cluster.peerOf(epoch)?.send(FrameType.transfers, question);
      }
    }
    await sessionLog().settled();
    await this.#until(() => ![...asked.silent].some((epoch) => cluster.isListed(epoch)));
    return asked.silent.size === 0 && !cluster.isSettling && cluster.ended.every(({ epoch }) => ended.includes(epoch));
  }

  async #until(isDone: () => boolean): Promise<void> {
    const { signal } = this.#closed;
    while (!isDone() && !signal.aborted) await pause(this.#deps.clock, POLL_MS, signal);
  }

  #readStopped(epoch: number): Promise<readonly GroupTransfers[]> {
    const known = this.#ofStopped.get(epoch);
    if (known !== undefined) return known;
    const read = this.#deps.readLog(epoch).then((entries) => {
      this.#deps.transferred.addAll(entries);
      return entries;
    });
    this.#ofStopped.set(epoch, read);
    read.catch(() => this.#ofStopped.delete(epoch)); // the caller gets the error
    return read;
  }

  /** Copies the transfers of a stopped broker. Call before its log is deleted. Errors: StorageError, MqttError. */
  async inherit(epoch: number): Promise<void> {
    await this.#deps.sessionLog().appendTransfers(await this.#readStopped(epoch));
  }

  /** Errors: TypeError, SyntaxError. */
  onFrame(content: Buffer, from: PeerConnection): void {
    const frame = decodeTransferFrame(content);
    if (frame.is === 'question') {
      this.#questions.set(from, frame);
      this.#answerDue();
      return;
    }
    this.#deps.transferred.addAll(frame.entries);
    if (frame.id === this.#asked.id) this.#asked.silent.delete(from.epoch);
  }

  onBrokersChanged(): void {
    for (const epoch of this.#ofStopped.keys())
      if (!this.#deps.cluster.isRemembered(epoch)) this.#ofStopped.delete(epoch);
    this.#answerDue();
  }

  #answerDue(): void {
    const { cluster } = this.#deps;
    for (const [peer, { id, coordinator, stopped }] of this.#questions) {
      if (cluster.firstListed < coordinator || stopped.some((epoch) => cluster.isListed(epoch))) continue;
      this.#questions.delete(peer);
      void this.#answer(peer, id);
    }
  }

  async #answer(peer: PeerConnection, id: number): Promise<void> {
    const { sessionLog, pinned, transferred } = this.#deps;
    await sessionLog().settled();
    await pinned();
    peer.send(FrameType.transfers, encodeTransferFrame({ is: 'answer', id, entries: transferred.entries() }));
  }

  /** Forgets the transfers that the committed cursors have passed, and those of ended groups. Call periodically. */
  async prune(): Promise<void> {
    const { tenant, storage, shards, transferred, logger } = this.#deps;
    const { groups } = transferred;
    if (groups.length === 0 || this.#isPruning) return;
    this.#isPruning = true;
    try {
      const committed = await storage.committedOffsetsOf(groups.map((group) => consumerOfGroupKey(tenant, group)));
      for (const [n, group] of groups.entries()) {
        const offsets = committed[n] ?? [];
        const unlisted = offsets.length === 0 ? Number.POSITIVE_INFINITY : 0;
        const cursors = shards.ids.map((id) => offsets.find(({ shard }) => shard === id)?.offset ?? unlisted);
        transferred.dropBelow(group, cursors);
      }
    } catch (error) {
      logger.debug({ error: errorMessage(error) }, 'the cursors of share groups could not be read');
    } finally {
      this.#isPruning = false;
    }
  }

  close(): void {
    this.#closed.abort();
  }
}
