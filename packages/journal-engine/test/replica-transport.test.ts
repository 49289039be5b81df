// ReplicaTransport over gRPC, on real sockets.

import { Server, ServerCredentials } from '@grpc/grpc-js';
import { afterEach, describe, expect, it } from '@jest/globals';
import { Backoff } from '@robustmq/stdx/backoff';
import { type Clock, ManualClock, systemClock } from '@robustmq/stdx/clock';
import { until } from '@robustmq/stdx/internal/waits';
import { createPrng } from '@robustmq/stdx/prng';
import type { PushFrame, PushReply, PushSink, ReplicaService } from '../src/model/replica-transport.js';
import { type FollowerOwner, FollowerSender } from '../src/replication/follower-sender.js';
import { PeerPushStream } from '../src/replication/peer-push-stream.js';
import type { StoredBatch } from '../src/shard/pending-batch-types.js';
import { GrpcReplicaTransport } from '../src/transport/grpc-replica-transport.js';
import { REPLICA_SERVICE } from '../src/transport/grpc-service-definitions.js';

const CLUSTER = 'tests';
const SEGMENT = { shardUid: 1, epoch: 2 };
const open: { close(): void | Promise<void> }[] = [];

afterEach(async () => {
  for (const each of open.splice(0).reverse()) await each.close();
});

/** A node that stores nothing. It responds to each frame with the number of segment bytes received. */
class Receiver implements ReplicaService {
  readonly frames: PushFrame[] = [];
  readonly disks: string[] = [];
  ended = 0;
  #bytes = 0;

  handle: ReplicaService['handle'] = async ({ incarnation }, request) => {
    if (incarnation !== 'disk') return { kind: 'unknown' };
    if (request.kind === 'read')
      return { kind: 'batches', batches: Buffer.alloc(request.maxBytes, 'b'), position: 0, bytes: 9 };
    if (request.kind === 'verify') return await new Promise(() => {});
    return { kind: 'higher-epoch', fencedEpoch: 7 };
  };

  accept(to: { incarnation: string }, answer: (answers: readonly PushReply[]) => void): PushSink {
    this.disks.push(to.incarnation);
    return {
      receive: (frames) => {
        for (const frame of frames) {
          this.frames.push(frame);
          for (const batch of frame.batches) this.#bytes += batch.length;
        }
        answer([{ ...SEGMENT, kind: 'durable', bytes: this.#bytes }]);
      },
      ended: () => {
        this.ended++;
      },
    };
  }
}

async function peer(options: { clusterName?: string; nodeId?: number; receiver?: Receiver; port?: number } = {}) {
  const { clusterName = CLUSTER, nodeId = 2, receiver = new Receiver(), port = 0 } = options;
  const transport = new GrpcReplicaTransport(
    { clusterName, nodeId },
    { clock: systemClock, addressOf: async () => undefined },
  );
  transport.serve(receiver);
  const server = new Server({ 'grpc.max_receive_message_length': 72 * 1024 * 1024 });
  server.addService(REPLICA_SERVICE, transport.service);
  const bound = await new Promise<number>((resolve, reject) => {
    server.bindAsync(`127.0.0.1:${port}`, ServerCredentials.createInsecure(), (error, found) =>
      error ? reject(error) : resolve(found),
    );
  });
  const kill = () => server.forceShutdown();
  open.push({ close: kill });
  return { receiver, address: `127.0.0.1:${bound}`, transport, kill };
}

function sender(addressOf: () => string | undefined, clock: Clock = systemClock): GrpcReplicaTransport {
  const transport = new GrpcReplicaTransport(
    { clusterName: CLUSTER, nodeId: 1 },
    { clock, addressOf: async () => addressOf() },
  );
  open.push(transport);
  return transport;
}

const to = { node: 2, incarnation: 'disk' };
const frame = (batch: Buffer): PushFrame => ({ ...SEGMENT, writerEpoch: 2, committedBytes: 0, batches: [batch] });

/** Exposes the responses of a stream as promises. */
class Heard {
  readonly bytes: number[] = [];
  readonly ends: unknown[] = [];
  #waiting: { readonly ready: () => boolean; readonly resolve: () => void }[] = [];

  readonly receiver = {
    answered: (answers: readonly PushReply[]) => {
      this.bytes.push(...answers.map(({ bytes }) => bytes));
      this.#look();
    },
    ended: (reason: unknown) => {
      this.ends.push(reason);
      this.#look();
    },
  };

  until(ready: () => boolean): Promise<void> {
    return new Promise((resolve) => {
      this.#waiting.push({ ready, resolve });
      this.#look();
    });
  }

  #look(): void {
    for (const { ready, resolve } of this.#waiting) if (ready()) resolve();
  }
}

/** A writer whose batches together exceed the maximum message size. */
class WriterOfTwo implements FollowerOwner {
  readonly key = SEGMENT;
  readonly clock = systemClock;
  readonly committedBytes = 0;
  sentBytes = 0;
  readonly batches = [0, 1].map((at) => {
    const buffer = Buffer.alloc(37 * 1024 * 1024);
    return { position: at * buffer.length, buffer } as StoredBatch; // a follower reads nothing else
  });

  batchesFrom(position: number): Iterable<StoredBatch> {
    return this.batches.filter((batch) => batch.position >= position && batch.position < this.sentBytes);
  }

  acknowledged(): void {}

  fenced(): void {}
}

describe('pushes between journal nodes', () => {
  it('arrive in order and get responses, and are queued until the connection is established', async () => {
    const { receiver, address } = await peer();
    const heard = new Heard();
    const stream = sender(() => address).connect(to, heard.receiver);
    let sent = 0;
    for (let i = 1; i <= 200; i++) {
      stream.send([frame(Buffer.alloc(i, i))]);
      sent += i;
    }
    expect(stream.bufferedBytes).toBeGreaterThan(sent);
    await heard.until(() => heard.bytes.at(-1) === sent);
    expect(receiver.frames.map(({ batches }) => batches[0]?.length)).toEqual(
      Array.from({ length: 200 }, (_, i) => i + 1),
    );
    expect(receiver.frames.every(({ batches }, i) => batches[0]?.every((byte) => byte === i + 1))).toBe(true);
    expect(heard.bytes).toEqual([...heard.bytes].sort((a, b) => a - b));
    expect(receiver.disks).toEqual(['disk']);
    expect(stream.bufferedBytes).toBe(0);
  });

  it('carry a batch with a record of the maximum size', async () => {
    const { address } = await peer();
    const heard = new Heard();
    const stream = sender(() => address).connect(to, heard.receiver);
    const bytes = 65 * 1024 * 1024;
    stream.send([frame(Buffer.alloc(bytes))]);
    await heard.until(() => heard.bytes.length > 0 || heard.ends.length > 0);
    expect(heard.bytes).toEqual([bytes]);
  });

  it('stay in order behind large batches', async () => {
    const { receiver, address } = await peer();
    const heard = new Heard();
    const stream = sender(() => address).connect(to, heard.receiver);
    const sizes = [1, 3_000_000, 2, 3_000_001, 3_000_002, 3];
    const total = sizes.reduce((sum, size) => sum + size);
    // The second round finds the stream connected.
    for (const round of [1, 2]) {
      for (const size of sizes) stream.send([frame(Buffer.alloc(size))]);
      await heard.until(() => heard.bytes.at(-1) === round * total);
    }
    expect(receiver.frames.map(({ batches }) => batches[0]?.length)).toEqual([...sizes, ...sizes]);
  });

  it('connect in time, however long it takes to copy the backlog', async () => {
    const { address } = await peer();
    const heard = new Heard();
    const clock = new ManualClock();
    const stream = sender(() => address, clock).connect(to, heard.receiver);
    const slow = {
      ...frame(Buffer.alloc(10)),
      get epoch() {
        clock.advance(4_000); // longer than the connect timeout; read when the frame is written into its message
        return SEGMENT.epoch;
      },
    };
    stream.send([slow]);
    await heard.until(() => heard.bytes.length > 0 || heard.ends.length > 0);
    expect(heard).toMatchObject({ bytes: [10], ends: [] });
  });

  it('end once when the peer is killed, and resume on a new stream when it returns', async () => {
    const first = await peer();
    let { address } = first;
    const writer = sender(() => address);
    const heard = new Heard();
    const stream = writer.connect(to, heard.receiver);
    stream.send([frame(Buffer.alloc(10))]);
    await heard.until(() => heard.bytes.length === 1);
    first.kill();
    await heard.until(() => heard.ends.length === 1);
    stream.send([frame(Buffer.alloc(10))]); // does nothing
    expect(stream.bufferedBytes).toBe(0);
    expect(first.receiver.ended).toBe(1);

    const nobody = new Heard();
    writer.connect(to, nobody.receiver);
    await nobody.until(() => nobody.ends.length === 1);

    const second = await peer();
    address = second.address;
    const again = new Heard();
    writer.connect(to, again.receiver).send([frame(Buffer.alloc(20))]);
    await again.until(() => again.bytes.length === 1);
    expect(again.bytes).toEqual([20]);
    expect(heard.ends.length).toBe(1);
  });

  it('deliver everything that was written while there was no stream, regardless of size', async () => {
    let address: string | undefined;
    const writer = sender(() => address);
    const ended = new Heard();
    const push = new PeerPushStream(to, {
      clock: systemClock,
      transport: writer,
      backoff: new Backoff({ firstMs: 1, longestMs: 10 }, createPrng('backoff')),
      ended: () => ended.receiver.ended('once more'),
    });
    open.push(push);
    const owner = new WriterOfTwo();
    const follower = new FollowerSender(to, push, owner);
    await ended.until(() => ended.ends.length > 0);
    for (const batch of owner.batches) {
      owner.sentBytes += batch.buffer.length;
      follower.add(batch);
    }
    ended.ends.length = 0;
    ({ address } = await peer());
    const isRefused = () => ended.ends.length > 20;
    await until(() => follower.ackedBytes >= owner.sentBytes || isRefused());
    expect(follower.ackedBytes).toBe(owner.sentBytes);
    expect(push.owedBytes).toBe(0);
  });

  it('are rejected by another cluster, another node, and a node that is starting', async () => {
    const strangers = [
      await peer({ clusterName: 'another' }),
      await peer({ nodeId: 3 }),
      await peer().then((found) => {
        found.transport.serve(undefined);
        return found;
      }),
    ];
    for (const { address, receiver } of strangers) {
      const heard = new Heard();
      sender(() => address)
        .connect(to, heard.receiver)
        .send([frame(Buffer.alloc(1))]);
      await heard.until(() => heard.ends.length === 1);
      expect(receiver.frames).toEqual([]);
      await expect(sender(() => address).call(to, fence, { timeoutMs: 5_000 })).rejects.toMatchObject({
        code: 'UNAVAILABLE',
      });
    }
  });

  it('notify the peer when they are closed', async () => {
    const { receiver, address } = await peer();
    const heard = new Heard();
    const stream = sender(() => address).connect(to, heard.receiver);
    stream.send([frame(Buffer.alloc(1))]);
    await heard.until(() => heard.bytes.length === 1);
    stream.close();
    await until(() => receiver.ended > 0);
    expect(heard.ends).toEqual([]);
  });
});

const fence = { kind: 'fence', writerEpoch: 3, baseOffset: 0, ...SEGMENT } as const;

describe('requests between journal nodes', () => {
  it('are served only by the addressed disk', async () => {
    const { address } = await peer();
    const asker = sender(() => address);
    expect(await asker.call(to, fence, { timeoutMs: 5_000 })).toEqual({ kind: 'higher-epoch', fencedEpoch: 7 });
    expect(await asker.call({ ...to, incarnation: 'wiped' }, fence, { timeoutMs: 5_000 })).toEqual({ kind: 'unknown' });
    const read = { kind: 'read', generation: 0, from: { position: 0 }, maxBytes: 5_000_000, ...SEGMENT } as const;
    const found = await asker.call(to, read, { timeoutMs: 5_000 });
    expect(found).toMatchObject({ kind: 'batches', position: 0, bytes: 9 });
    expect(found.kind === 'batches' && found.batches.length).toBe(5_000_000);
  });

  it('fail with UNAVAILABLE if the node times out, is not registered, or is offline', async () => {
    const { address, kill } = await peer();
    const verify = {
      kind: 'verify',
      shardUid: 1,
      record: { epoch: 1, state: 'closed', base: 0, generation: 0, replicas: [] },
    } as const;
    const asker = sender(() => address);
    await expect(asker.call(to, verify, { timeoutMs: 50 })).rejects.toMatchObject({
      code: 'UNAVAILABLE',
      message: expect.stringMatching(/within 50 ms/),
    });
    kill();
    await expect(asker.call(to, fence, { timeoutMs: 5_000 })).rejects.toMatchObject({ code: 'UNAVAILABLE' });
    const lost = sender(() => undefined);
    await expect(lost.call(to, fence, { timeoutMs: 5_000 })).rejects.toMatchObject({
      code: 'UNAVAILABLE',
      message: expect.stringMatching(/not registered/),
    });
    const heard = new Heard();
    lost.connect(to, heard.receiver);
    await heard.until(() => heard.ends.length === 1);
  });
});
