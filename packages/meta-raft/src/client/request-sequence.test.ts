import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import type { CommandBody, RequestIdentity } from '../state/command.js';
import { encodeCommand } from '../state/command-codec.js';
import { MetaState } from '../state/kv-state-machine.js';
import { RequestSequence } from './request-sequence.js';

const NOTHING: CommandBody = { kind: 'transact', when: [], then: [], otherwise: [] };
const MINUTE_MS = 60_000;

it('registers an idle client again, so that a retry of its next write is accepted', async () => {
  const clock = new ManualClock();
  const state = new MetaState();
  let index = 0;
  const apply = (identity: RequestIdentity) =>
    state.apply(encodeCommand({ timeMs: clock.wallTime(), identity, body: NOTHING }), ++index);
  const quiet = new RequestSequence('quiet', clock);
  const introductions: RequestIdentity[] = [];
  const introduce = async (identity: RequestIdentity) => {
    introductions.push(identity);
    apply(identity);
  };
  await quiet.ensureRegistered(introduce);
  clock.advance(61 * MINUTE_MS);
  apply({ client: 'other', sequence: 1, settledBelow: 1, attempt: 1 }); // the state evicts idle clients
  await quiet.ensureRegistered(introduce);
  // The first attempt was lost with the leader.
  expect(apply({ ...quiet.begin(), attempt: 2 })).toMatchObject({ kind: 'transacted' });

  // A write is in flight. After a new registration, the state would treat its retry as a new write.
  clock.advance(61 * MINUTE_MS);
  await quiet.ensureRegistered(introduce);
  expect(introductions).toHaveLength(2);
});
