import { PassThrough } from 'node:stream';
import { expect, it } from '@jest/globals';
import { prompt } from './interruption.js';

it('a prompt ends with its input, or with a signal', async () => {
  const stop = new AbortController();
  expect(await prompt('', new PassThrough().end('yes\n'), stop.signal)).toBe('yes');
  expect(await prompt('', new PassThrough().end(), stop.signal)).toBe('');
  const unanswered = prompt('', new PassThrough(), stop.signal);
  stop.abort();
  await expect(unanswered).rejects.toMatchObject({ code: 'INTERRUPTED' });
});
