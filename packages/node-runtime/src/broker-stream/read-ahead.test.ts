import { once } from 'node:events';
import { PassThrough } from 'node:stream';
import { expect, it } from '@jest/globals';
import { MiB } from '@robustmq/stdx/byte-size';
import { hasWriteDeadlock, readingAhead } from './read-ahead.js';

it('is needed only before the fix of Node', () => {
  const affected = ['20.20.2', '22.23.1', '24.21.0', '25.9.0', '26.8.0'];
  expect([...affected, '22.24.0', '24.22.0', '26.9.0', '27.0.0'].filter(hasWriteDeadlock)).toEqual(affected);
});

it('lets the peer complete its writes while nothing is read, up to a limit', async () => {
  const echo = new PassThrough();
  const stream = readingAhead(echo);
  for (let n = 0; n < 36; n++) stream.write(Buffer.alloc(MiB));
  await once(echo, 'pause');
  expect(stream.readableLength).toBe(32 * MiB);
  stream.destroy();
  expect(echo.destroyed).toBe(true);
});
