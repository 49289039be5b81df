import { expect, it, jest } from '@jest/globals';

it('copies on a runtime that cannot mark memory as untransferable', async () => {
  jest.unstable_mockModule('node:worker_threads', () => ({
    markAsUntransferable: () => {
      throw new Error('unsupported'); // as on Bun 1.3
    },
  }));
  const { copyIn } = await import('./boundary-copies.js');
  const payloads = Array.from({ length: 2000 }, (_, i) => Buffer.from(`message ${i}`.padEnd(100)));
  expect(payloads.map((payload) => copyIn.bytes(payload))).toEqual(payloads);
});
