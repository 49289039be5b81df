import { expect, it } from '@jest/globals';
import { nullLogger } from '@robustmq/stdx/logger';
import { parseShardId, type ShardStorage } from '@robustmq/storage-adapter';
import { encodeStep, type SessionStep } from './session-log-entry.js';
import { type RecoveredLog, recoverSessionLog } from './session-log-recovery.js';

const stepOf = ({ kind, packetId, offset }: Pick<SessionStep, 'kind' | 'packetId'> & { readonly offset: number }) =>
  encodeStep({ kind, clientId: 'c', epoch: 1, packetId, at: { shard: 0, offset } });

/** Recovers a session log whose only message shard ends at offset 3. */
function recover(steps: readonly Buffer[], gap = 0, onProgress?: (text: string) => void): Promise<RecoveredLog> {
  const log = parseShardId('log');
  const storage = {
    describeShard: async (id: string) => ({ logStart: 0, end: id === log ? steps.length + gap : 0 }),
    read: async () => ({
      records: steps.map((payload, offset) => ({ offset, payload })),
      next: steps.length + gap,
      end: steps.length + gap,
    }),
  } as unknown as ShardStorage; // no other method is called
  return recoverSessionLog(log, {
    storage,
    onProgress,
    logger: nullLogger,
    messageShards: [parseShardId('messages')],
    ends: [3],
    delayedShard: parseShardId('delayed'),
    firstEpochOf: () => 1,
    losses: { messagesLost: () => {} },
  });
}

it('A message that reuses a packet id is resent after the messages that were sent before it', async () => {
  // The client's receipt of the first message was never recorded.
  const steps = [1, 2, 1].map((packetId, offset) => stepOf({ kind: 'sent', packetId, offset }));
  const { sessions } = await recover(steps);
  expect([...(sessions.get('c')?.outbound.values() ?? [])].map(({ at }) => at.offset)).toEqual([1, 2]);
});

it('The progress excludes the offsets that a restore has skipped', async () => {
  const reported: string[] = [];
  await recover([stepOf({ kind: 'sent', packetId: 1, offset: 0 })], 2 ** 50 + 7, (text) => reported.push(text));
  expect(reported).toEqual(['reading the session log, 1 entries so far']);
});

it('A client may have received more messages since the last snapshot than a function call accepts as arguments', async () => {
  const completed = stepOf({ kind: 'completed', packetId: 1, offset: 2 });
  const lost = stepOf({ kind: 'completed', packetId: 1, offset: 3 });
  const { sessions } = await recover([lost, ...Array<Buffer>(200_000).fill(completed), lost]);
  const done = sessions.get('c')?.done ?? [];
  expect(done).toHaveLength(200_000);
  expect(done.every(({ offset }) => offset === 2)).toBe(true);
});
