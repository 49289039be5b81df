import { expect, it } from '@jest/globals';
import { parseOffset } from '../contract/argument-validation.js';
import { decodeLogObject, encodeLogObject } from './s3-log-object.js';

it('rejects an object with a flipped bit in any byte', () => {
  const offset = parseOffset(0);
  const record = { offset, timestampMs: 1, key: 'key', tags: ['tag'], payload: Buffer.from('payload') };
  const intact = encodeLogObject({ base: offset, count: 1, lastTimestampMs: 1, groups: [], records: [record] });
  for (const [position, byte] of intact.entries()) {
    const damaged = Buffer.from(intact);
    damaged[position] = byte ^ 1;
    expect(() => decodeLogObject(damaged, 'object')).toThrow('object is damaged');
  }
});
