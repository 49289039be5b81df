import { once } from 'node:events';
import { PassThrough } from 'node:stream';
import { expect, it } from '@jest/globals';
import { MiB } from '@robustmq/stdx/byte-size';
import { readingAhead } from './read-ahead.js';

it('lets the peer complete its writes while nothing is read, up to a limit', async () => {
  const echo = new PassThrough();
  const stream = readingAhead(echo);
  for (let n = 0; n < 12; n++) stream.write(Buffer.alloc(MiB));
  await once(echo, 'pause');
  expect(stream.readableLength).toBe(8 * MiB);
  stream.destroy();
  expect(echo.destroyed).toBe(true);
});
