import { expect, it } from '@jest/globals';
import { formatBan } from './access-commands.js';

it('a ban that has expired by the local clock is still listed, with a remark', () => {
  const untilMs = Date.UTC(2026, 0, 1);
  const ban = { kind: 'client', value: 'press-4', expiresAt: new Date(untilMs).toISOString(), reason: 'spam' } as const;
  const until = 'client press-4 is banned until 2026-01-01T00:00:00.000Z';
  expect(formatBan(ban, untilMs - 1)).toBe(`${until}: spam`);
  expect(formatBan(ban, untilMs)).toBe(`${until}, expired according to the clock of this machine: spam`);
  expect(formatBan({ ...ban, expiresAt: undefined }, untilMs)).toBe('client press-4 is banned permanently: spam');
});
