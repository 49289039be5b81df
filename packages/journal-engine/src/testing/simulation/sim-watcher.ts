// A client that watches one shard as a broker does, and appends to it. Both ends of the Tail stream are the real code.
//
// Invariants:
//   - A page has exactly the records that its range claims, and they agree with the shard's history.
//   - No page is stale: it starts at or after the last log end of its subscription.

import { EventEmitter } from 'node:events';
import type { SimHost } from '@robustmq/meta-raft/testing';
import { assert } from '@robustmq/stdx/assert';
import { Backoff } from '@robustmq/stdx/backoff';
import {
  type AppendedPage,
  type AppendRecord,
  type PageDemand,
  type ShardId,
  StorageError,
} from '@robustmq/storage-adapter';
import { LogEndWatch } from '../../client/log-end-watch.js';
import { TailConnection, type TailConnectionInit } from '../../client/tail-connection.js';
import { ReadResponseCache } from '../../service/read-response-cache.js';
import { type TailCall, TailStream } from '../../service/tail-stream.js';
import type { ShardHistoryChecker } from './shard-history-checker.js';
import type { SimJournalNode } from './sim-journal-node.js';
import { textOf } from './sim-reader.js';
import { type SimCallDeps, writerOf } from './sim-rpc-call.js';

export interface SimWatcherDeps extends SimCallDeps {
  readonly nodes: readonly SimJournalNode[];
  readonly history: ShardHistoryChecker;
}

/** How soon the client notices that the node of a stream has crashed. */
const KEEPALIVE_MS = 200;
const DEMANDS: readonly PageDemand[] = ['immediate', 'batched', 'batched', 'none'];

export class SimWatcher {
  readonly #shard: ShardId;
  readonly #producerId: string;
  readonly #deps: SimWatcherDeps;
  readonly #host: SimHost = { id: 0, rate: 1, wallOffsetMs: 0, life: 0, pausedUntilMs: 0 };
  readonly #watch: LogEndWatch;
  readonly #connections = new Map<SimJournalNode, TailConnection>();
  readonly #streams = new Map<SimJournalNode, TailStream>();
  #demand: PageDemand = 'immediate';
  /** The last log end of the current subscription. */
  #end = 0;
  pages = 0;

  constructor(shard: ShardId, producerId: string, deps: SimWatcherDeps) {
    this.#shard = shard;
    this.#producerId = producerId;
    this.#deps = deps;
    const clock = deps.world.clock(this.#host);
    const findWriter = async () => ({ tail: this.#findWriter() });
    this.#watch = new LogEndWatch({ clock, producerId, findWriter, forgetWriter: () => {} });
    this.#watch.watch(shard, {
      onEnd: (end) => {
        this.#end = end;
        if (deps.prng.chance(0.1)) this.#demand = deps.prng.pick(DEMANDS);
      },
      onPage: (page) => {
        try {
          this.#check(page);
        } catch (error) {
          deps.violated(error);
        }
      },
      demand: () => this.#demand,
    });
  }

  /** Called on the node when it has committed an append of this client, as the Append stream does. */
  onStored(node: SimJournalNode, from: number, records: readonly AppendRecord[]): void {
    const append = { shard: this.#shard, producer: this.#producerId, from, to: from + records.length };
    this.#streams.get(node)?.onStored(append);
  }

  close(): void {
    this.#watch.close();
    for (const connection of this.#connections.values()) connection.close();
  }

  #check({ from, records, next }: AppendedPage): void {
    const what = `the page of ${this.#shard} from ${from} to ${next}`;
    assert(from >= this.#end, `${what} is stale: the log end was already ${this.#end}`);
    const isWhole = records.length === next - from && records.every(({ offset }, i) => offset === from + i);
    assert(isWhole, `${what} has a gap: it has the offsets ${records.map(({ offset }) => offset).join(', ')}`);
    for (const { offset, payload } of records) this.#deps.history.see(offset, textOf(payload));
    this.pages++;
  }

  #findWriter(): TailConnection {
    const { world, prng, nodes } = this.#deps;
    const node = writerOf(this.#shard, nodes);
    if (node === undefined) throw new StorageError('UNAVAILABLE', 'the shard has no writer');
    this.#end = 0;
    const connection =
      this.#connections.get(node) ??
      new TailConnection({
        channel: { stream: () => this.#open(node) } as unknown as TailConnectionInit['channel'], // a partial call
        identity: { clusterName: 'simulated' },
        node: node.id,
        where: () => `node ${node.id}`,
        clock: world.clock(this.#host),
        backoff: new Backoff({ firstMs: 20, longestMs: 250 }, prng),
        connectTimeoutMs: 1_000,
      });
    this.#connections.set(node, connection);
    return connection;
  }

  /** Opens a stream to the node's current instance, and returns the client's end. */
  #open(node: SimJournalNode): EventEmitter {
    const { world } = this.#deps;
    const { running } = node;
    const near = new EventEmitter();
    const far = new EventEmitter();
    const toNode = this.#wire((event, message) => node.running === running && far.emit(event, message));
    const toClient = this.#wire((event, message) => near.emit(event, message));
    let isOpen = true;
    const cancel = () => {
      isOpen = false;
      toNode('cancelled');
    };
    Object.assign(near, { write: (request: unknown) => toNode('data', request), cancel });
    Object.assign(far, {
      write: (response: unknown, onAccepted?: () => void) => {
        toClient('data', response);
        onAccepted?.();
        return true;
      },
    });
    const ping = () => {
      if (!running || node.running !== running) near.emit('end');
      else if (isOpen) world.schedule(KEEPALIVE_MS, { source: 'wire', fire: ping });
    };
    world.schedule(KEEPALIVE_MS, { source: 'wire', fire: ping });
    if (running) {
      const { storage, engine } = running;
      const clock = world.clock(node.host);
      const pages = new ReadResponseCache({ storage, clock });
      const deps = { storage, clock, pages, subscriberCount: () => 8 };
      const stream = new TailStream(far as TailCall, deps); // has what the stream calls
      engine.replication.left.add((shard) => stream.onShardMoved(shard));
      this.#streams.set(node, stream);
      stream.start();
    }
    return near;
  }

  /** Returns a function that delivers events in order, after a random delay. */
  #wire(deliver: (event: string, message: unknown) => unknown): (event: string, message?: unknown) => void {
    const { world, prng } = this.#deps;
    let dueMs = 0;
    return (event, message) => {
      dueMs = Math.max(dueMs + 1e-3, world.nowMs + 0.1 - Math.log(1 - prng.next()));
      world.schedule(dueMs - world.nowMs, { source: 'wire', fire: () => void deliver(event, message) });
    };
  }
}
