// Follows a shard that another process may delete and create again, which its log end does not reveal.

import type { Clock } from '@robustmq/stdx/clock';
import { PeriodicTask } from '@robustmq/stdx/periodic-task';
import { shardDeleted } from '../contract/errors.js';
import type { ReadOptions, ReadResult } from '../contract/read-types.js';
import type { Offset, ShardId } from '../contract/record.js';
import { type FollowHandler, ShardTailer } from '../contract/shard-tailer.js';
import type { ExternalEngine } from './backend-interface.js';
import type { LogEndPoller } from './log-end-poller.js';

/** Deletions are rare, so an idle follower checks for them less often than for records. */
const POLLS_PER_CHECK = 10;

interface FollowDeps {
  readonly engine: ExternalEngine;
  readonly ends: LogEndPoller;
  readonly clock: Clock;
  readonly pollIntervalMs: number;
}

/** Returns a function that stops following. The handler must call it after an error. */
export function followIncarnation(
  { shard, from }: { readonly shard: ShardId; readonly from: Offset },
  handler: FollowHandler,
  { engine, ends, clock, pollIntervalMs }: FollowDeps,
): () => void {
  let followed: string | undefined;
  const verify = async (): Promise<void> => {
    const current = await engine.incarnationOf(shard);
    followed ??= current;
    if (current === followed) return;
    ends.reset(shard);
    handler.onError(shardDeleted(shard));
  };
  const read = async (_: ShardId, options: ReadOptions): Promise<ReadResult> => {
    if (followed === undefined) await verify();
    return await engine.read(shard, options).finally(verify);
  };
  const tailer = new ShardTailer(
    { read, onEnd: (_, listener) => ends.listen(shard, listener) },
    { shard, from },
    handler,
  );
  // An outage does not end an idle follower.
  const checks = new PeriodicTask(() => verify().catch(() => {}), {
    clock,
    intervalMs: pollIntervalMs * POLLS_PER_CHECK,
  });
  tailer.start();
  checks.start();
  return () => {
    tailer.end();
    void checks.stop();
  };
}
