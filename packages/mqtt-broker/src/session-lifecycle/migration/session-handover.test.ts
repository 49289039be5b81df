import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { IncomingPackets } from '../../session/inbound-qos2.js';
import { pack } from './session-handover.js';

it('gives no session away while it is not known which messages of its client are stored', async () => {
  let hasGivenUp = false;
  const handedOut = { ends: () => [7] };
  const clock = new ManualClock();
  const cursors = { lend: () => {} };
  const messages = { handedOut, hasGivenUp: () => hasGivenUp, replays: { commit: async () => {} }, cursors } as never;
  const session = {
    durable: { left: () => [], sentBelow: () => 0, kept: () => [] },
    incoming: new IncomingPackets(),
    subscriptions: new Map(),
    writer: { quiet: async () => {}, revision: 1 },
    record: () => ({}),
  } as never;
  expect(await pack(session, { clock, messages })).toMatchObject({ ends: [7], revision: 1 });
  hasGivenUp = true;
  await expect(pack(session, { clock, messages })).rejects.toMatchObject({ code: 'SESSION_ELSEWHERE' });
});
