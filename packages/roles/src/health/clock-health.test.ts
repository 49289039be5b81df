import { expect, it } from '@jest/globals';
import { checkClocks } from './clock-health.js';

it('names the nodes whose clocks differ, and stays ready', () => {
  expect(checkClocks([])).toEqual({ ok: true });
  expect(checkClocks([{ node: 2, aheadMs: -3_600_000 }])).toEqual({
    ok: true,
    detail: expect.stringMatching(/^the clock of node 2 is 3600 s behind this one.*NTP$/),
  });
});
