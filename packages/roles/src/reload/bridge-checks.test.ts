import { expect, it } from '@jest/globals';
import type { Config } from '@robustmq/node-runtime';
import { bridgeWarnings } from './bridge-checks.js';

it.each(['secret\n', 'secret\r\nx: y', 'secret\0', 'secret €'])(
  'warns of the header value %j, without printing it',
  async (value) => {
    const headers = { authorization: value, 'x-site': 'Köln\t7' };
    const bridges = { erp: { url: ['https://erp.example'], out: [], in: [], columns: {}, headers } };
    const warnings = await bridgeWarnings({ bridges: bridges as unknown as Config['bridges'] });
    expect(warnings).toEqual([expect.stringMatching(/^bridges\.erp\.headers\.authorization has /)]);
    expect(warnings.join()).not.toContain('secret');
  },
);

it.each([
  [false, ['bridges.up.notify_topic has no effect: set notify = true, or remove it']],
  [true, []],
])('with notify = %s, the warnings of notify_topic are %j', async (notify, expected) => {
  const up = { url: ['mqtt://cloud'], out: [], in: [], headers: {}, columns: {}, notify, notify_topic: 'link' };
  expect(await bridgeWarnings({ bridges: { up } as unknown as Config['bridges'] })).toEqual(expected);
});
