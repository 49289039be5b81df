import { expect, it } from '@jest/globals';
import { describeDamage, repairPrompt } from './damage-messages.js';

it('asks to discard something only if something is lost', () => {
  const damage = {
    files: [{ path: 'journal/wal/1', why: 'checksum' }],
    refilled: [],
    refusal: undefined,
    needsRepair: true,
    lostMessages: [],
    lostChanges: 0,
    lostKeys: [],
    mayLackChanges: false,
  };
  expect([describeDamage(damage).at(-1), repairPrompt(damage)]).toEqual(['no data is lost', 'type yes to repair: ']);
  expect(repairPrompt({ ...damage, lostChanges: 1 })).toMatch(/discard the lost data/);
});
