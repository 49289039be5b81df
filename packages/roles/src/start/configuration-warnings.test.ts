import { expect, it } from '@jest/globals';
import type { Config } from '@robustmq/node-runtime';
import { bridgeWarnings } from './configuration-warnings.js';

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
