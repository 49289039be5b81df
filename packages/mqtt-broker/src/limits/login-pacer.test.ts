import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { REACHABLE_MS } from '../cluster/peer-connection.js';
import { CLAIMS_MAX, CREDITS_MAX, GRANT_CREDITS, LoginAllowance, LoginPacer } from './login-pacer.js';
import { SLOW_MS } from './recent-work.js';

function setUp() {
  const clock = new ManualClock();
  const closeQueue = { length: 0, onEmptied: () => {} };
  const engine = { isMetadataBehind: false };
  const pacer = new LoginPacer({ clock, closeQueue, engine });
  const allowance = new LoginAllowance(pacer.request);
  /** Takes all credits in each of `turns` event-loop iterations, and returns their number. */
  const admit = async (turns: number, onAdmitted = () => {}) => {
    let admitted = 0;
    for (let turn = 0; turn < turns; turn++) {
      for (; allowance.take(); admitted++) onAdmitted();
      await nextTurn();
    }
    return admitted;
  };
  return { clock, closeQueue, engine, pacer, admit };
}

it('admits a batch in every iteration, however many of the clients stay idle', async () => {
  expect(await setUp().admit(101)).toBe(CREDITS_MAX + 100 * GRANT_CREDITS);
});

it('admits as many clients as complete their logins', async () => {
  const { pacer, admit } = setUp();
  const claims: (() => void)[] = [];
  const claim = () => void claims.push(pacer.beginClaim());
  expect(await admit(100, claim)).toBe(CLAIMS_MAX);
  for (const end of claims.splice(0, 4 * GRANT_CREDITS)) end();
  expect(await admit(100, claim)).toBe(4 * GRANT_CREDITS);
});

it('is not held up by logins that hang', async () => {
  const { clock, pacer, admit } = setUp();
  for (let i = 0; i < CLAIMS_MAX; i++) pacer.beginClaim();
  expect(await admit(10)).toBe(CREDITS_MAX);
  clock.advance(250);
  expect(await admit(10)).toBe(GRANT_CREDITS);
  clock.advance(1750);
  expect(await admit(10)).toBe(10 * GRANT_CREDITS);
});

const UNPACED = CREDITS_MAX + 9 * GRANT_CREDITS;

it.each([
  ['counts old logins while slow ones complete', 'completed', SLOW_MS, CREDITS_MAX],
  ['is not held up by logins that have waited for a failed peer', 'completed', REACHABLE_MS + 500, UNPACED],
  ['is not held up by logins that time out', 'failed', SLOW_MS, UNPACED],
] as const)('%s', async (_, outcome, tookMs, admitted) => {
  const { clock, pacer, admit } = setUp();
  const endClaim = pacer.beginClaim();
  for (let i = 0; i < CLAIMS_MAX; i++) pacer.beginClaim();
  clock.advance(tookMs);
  endClaim(outcome);
  expect(await admit(10)).toBe(admitted);
});

it('lets closed connections go first, because they count toward the connection limit', async () => {
  const { closeQueue, admit } = setUp();
  closeQueue.length = 1;
  expect(await admit(10)).toBe(CREDITS_MAX);
  closeQueue.length = 0;
  closeQueue.onEmptied();
  expect(await admit(11)).toBe(10 * GRANT_CREDITS);
});

it('admits only a few clients while the metadata is behind', async () => {
  const { clock, engine, admit } = setUp();
  engine.isMetadataBehind = true;
  expect(await admit(10)).toBe(CREDITS_MAX);
  clock.advance(250);
  expect(await admit(10)).toBe(GRANT_CREDITS);
  engine.isMetadataBehind = false;
  clock.advance(250);
  expect(await admit(10)).toBe(10 * GRANT_CREDITS);
});
