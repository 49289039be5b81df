import { expect, it } from '@jest/globals';
import { nullLogger, toLogger } from './logger.js';

it('uses a pino logger as it is', () => {
  expect(toLogger(nullLogger)).toBe(nullLogger);
});

it.each([{}, { trace: () => {}, transports: [] }])('gives a logger like winston the text first: %j', (more) => {
  const lines: unknown[] = [];
  const child = (fields: object) => ({ ...more, child, warn: (text: unknown) => void lines.push([text, fields]) });
  const logger = toLogger(child({})).child({ part: 'broker' });
  logger.warn({ error: new Error('no space') }, '100%d full');
  logger.trace('omitted');
  expect(lines).toEqual([['100%d full', { part: 'broker', error: expect.stringContaining('no space') }]]);
});
