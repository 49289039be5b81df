import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { IncomingPackets } from '../../../sessions/state/incoming-packets.js';
import { pack } from './session-sender.js';

it('does not transfer a session while it is unknown which messages of its client are stored', async () => {
  let hasAbandonedAppend = false;
  const dispatched = { ends: () => [7] };
  const clock = new ManualClock();
  const cursors = { suspend: () => {} };
  const deps = {
    clock,
    dispatched,
    hasAbandonedAppend: () => hasAbandonedAppend,
    replays: { commit: async () => {} },
    cursors,
    pendingStarts: { started: () => undefined },
  } as never;
  const session = {
    durable: { unackedRanges: () => [], sentBelow: () => 0, qos2Snapshot: () => [] },
    incoming: new IncomingPackets(),
    subscriptions: new Map(),
    writer: { whenIdle: async () => {}, revision: 1 },
    record: () => ({}),
  } as never;
  expect(await pack(session, deps)).toMatchObject({ ends: [7], revision: 1 });
  hasAbandonedAppend = true;
  await expect(pack(session, deps)).rejects.toMatchObject({ code: 'SESSION_ELSEWHERE' });
});
