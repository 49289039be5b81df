import { expect, it } from '@jest/globals';
import { CommitDelay } from './commit-delay.js';

/** Returns the delays of 2,000 messages that the publishers send in turn. */
function delays(publisherCount: number, gapMs: number, delayMs = 4): number[] {
  const delay = new CommitDelay(delayMs);
  const publishers = Array.from({ length: publisherCount }, () => ({ lastAppendMs: 0 }));
  return Array.from({ length: 2000 / publisherCount }, () => publishers)
    .flat()
    .map((publisher, i) => delay.next(publisher, 1e12 + i * gapMs));
}

it('delays the messages of a fleet once they follow each other closely', () => {
  expect(delays(1000, 1)).toEqual([...Array(16).fill(0), ...Array(1984).fill(4)]);
});

it.each([
  ['a lone publisher', delays(1, 1)],
  ['a lone occasional publisher', delays(1, 1000)],
  ['frequent publishers after their first message', delays(100, 1).slice(100)],
  ['a fleet whose messages are too far apart to share an append', delays(1000, 4)],
  ['anybody if it is turned off', delays(1000, 0, 0)],
])('does not delay %s', (_, all) => {
  expect(Math.max(...all)).toBe(0);
});
