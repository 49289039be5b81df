import { expect, it } from '@jest/globals';
import { Backoff } from '@robustmq/stdx/backoff';
import { ManualClock } from '@robustmq/stdx/clock';
import { createPrng } from '@robustmq/stdx/prng';
import { noPeers, type PushFrame, type PushReceiver, type PushReply } from '../model/replica-transport.js';
import type { StoredBatch } from '../shard/pending-batch-types.js';
import { FollowerSender } from './follower-sender.js';
import { PeerPushStream } from './peer-push-stream.js';

const SEGMENT = { shardUid: 1, epoch: 2 };
const DISK = { node: 2, incarnation: 'disk' };
const BATCH_BYTES = 100;
const BATCHES = 100;

/** Returns a follower that lacks `count` batches of the maximum message size, and the messages sent to it. */
async function owing(count = BATCHES) {
  const clock = new ManualClock();
  const sent: PushFrame[] = [];
  let receiver: PushReceiver | undefined;
  const push = new PeerPushStream(DISK, {
    clock,
    transport: {
      ...noPeers,
      messageBytes: BATCH_BYTES,
      connect: (_to, given) => {
        receiver = given;
        return { send: (frames) => void sent.push(...frames), bufferedBytes: 0, close: () => {} };
      },
    },
    backoff: new Backoff({ firstMs: 1, longestMs: 1 }, createPrng('backoff')),
    ended: () => {},
  });
  const batches: StoredBatch[] = [];
  const owner = {
    key: SEGMENT,
    clock,
    committedBytes: 0,
    sentBytes: 0,
    batchesFrom: (position: number) => batches.filter((batch) => batch.position >= position),
    acknowledged: () => {},
    fenced: () => {},
  };
  const follower = new FollowerSender(DISK, push, owner);
  const add = (delayMs = 0) => {
    // no other member is read
    const batch = { position: owner.sentBytes, buffer: Buffer.alloc(BATCH_BYTES) } as StoredBatch;
    batches.push(batch);
    owner.sentBytes += BATCH_BYTES;
    follower.add(batch, delayMs);
  };
  for (let i = 0; i < count; i++) add();
  const answer = async (
    given: { kind: 'durable'; bytes: number } | { kind: 'refused'; reason: 'gap'; bytes: number },
  ) => {
    receiver?.answered([{ ...SEGMENT, ...given } satisfies PushReply]);
    await clock.advanceAndSettle(0);
  };
  await clock.advanceAndSettle(0);
  return { clock, sent, push, follower, owner, answer, add, progress: () => receiver?.progressed?.() };
}

it('as a spare, is sent a lone batch at once, and later ones within the delay', async () => {
  const { clock, sent, answer, add } = await owing(0);
  add(5);
  await clock.advanceAndSettle(0);
  expect(sent).toHaveLength(1);
  add(5);
  add(5);
  await answer({ kind: 'durable', bytes: BATCH_BYTES });
  expect(sent).toHaveLength(1);
  await clock.advanceAndSettle(5);
  expect(sent).toHaveLength(3);
  add(5);
  add(0); // the quorum needs it again
  await clock.advanceAndSettle(0);
  expect(sent).toHaveLength(5);
});

it('is sent a limited window, and more as it acknowledges', async () => {
  const { sent, push, follower, answer } = await owing();
  expect(sent.length).toBeLessThan(BATCHES / 4);
  expect(push.owedBytes).toBe(BATCHES * BATCH_BYTES);
  for (let acked = 1; acked <= BATCHES; acked++) await answer({ kind: 'durable', bytes: acked * BATCH_BYTES });
  expect(sent).toHaveLength(BATCHES);
  expect(follower.ackedBytes).toBe(BATCHES * BATCH_BYTES);
  expect(push.owedBytes).toBe(0);
});

it('is resent rejected data once, however many later messages were in flight', async () => {
  const { clock, sent, answer } = await owing();
  const underWay = sent.length;
  for (let i = 0; i < underWay; i++) await answer({ kind: 'refused', reason: 'gap', bytes: 0 });
  expect(sent).toHaveLength(2 * underWay);
  await clock.advanceAndSettle(1_000);
  expect(sent).toHaveLength(3 * underWay); // the last responses may belong to resent data
});

it('progress restarts the timeout of a follower, until the quorum has overtaken it', async () => {
  const { clock, follower, owner, progress } = await owing(2);
  const silentMsAfterProgress = () => {
    clock.advance(1_000);
    progress();
    follower.creditProgress();
    return clock.now() - Number(follower.state.unackedSinceMs);
  };
  expect(silentMsAfterProgress()).toBe(0);
  owner.committedBytes = BATCH_BYTES;
  expect([silentMsAfterProgress(), silentMsAfterProgress()]).toEqual([1_000, 2_000]);
});

it('resending to a replica that rejects the batches is no progress', async () => {
  const { clock, follower, progress } = await owing(1);
  follower.answered({ ...SEGMENT, kind: 'refused', reason: 'busy', bytes: 0 });
  clock.advance(1_000);
  progress();
  follower.creditProgress();
  expect(clock.now() - Number(follower.state.unackedSinceMs)).toBe(1_000);
});
