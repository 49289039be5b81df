import { expect, it } from '@jest/globals';
import { MiB } from './byte-size.js';
import { unreclaimableBytes } from './process-memory.js';

it('counts buffers, but on Linux no mapped files, such as the code of Node.js', () => {
  const buffer = Buffer.alloc(32 * MiB, 1);
  expect(unreclaimableBytes()).toBeGreaterThan(buffer.length);
  if (process.platform === 'linux') expect(process.memoryUsage.rss() - unreclaimableBytes()).toBeGreaterThan(10 * MiB);
});
