import { expect, it } from '@jest/globals';
import { ManualClock } from './clock.js';
import { nullLogger } from './logger.js';
import { RateLimitedLog } from './rate-limited-log.js';

it('writes a limited number of lines per window, then reports how many were suppressed, and resets', () => {
  const clock = new ManualClock();
  const lines: unknown[] = [];
  const write = (level: string) => (fields: unknown, message?: string) => void lines.push([level, fields, message]);
  const log = new RateLimitedLog(
    clock,
    { ...nullLogger, info: write('info'), warn: write('warn') },
    { linesMax: 2, windowMs: 100 },
  );
  for (let n = 1; n <= 5; n++) log.log({ n }, () => `refused ${n}`);
  expect(lines).toEqual([
    ['info', { n: 1 }, 'refused 1'],
    ['info', { n: 2 }, 'refused 2'],
  ]);
  clock.advance(100);
  expect(lines.slice(2)).toEqual([['warn', { leftOut: 3, like: 'refused 3' }, expect.stringMatching(/suppressed/)]]);
  log.log({ client: 'x'.repeat(200) }, 'refused again');
  expect(lines.slice(3)).toEqual([['info', { client: `${'x'.repeat(160)}… (200 characters)` }, 'refused again']]);
  clock.advance(1_000);
  expect([lines.length, clock.pendingTimers]).toEqual([4, 0]);
});
