import { expect, it } from '@jest/globals';
import { fencingError, withClaim } from './writer-fencing-rules.js';

it('a claim for all writers preserves the claim of a writer with a higher epoch', () => {
  const before = withClaim(withClaim({}, { writer: 'early', epoch: 10 }), { writer: 'late', epoch: 30 });
  const after = withClaim(before, { epoch: 20 });
  expect(fencingError(after, { writer: 'early', epoch: 10 })).toMatchObject({ code: 'CLAIM_FENCED' });
  expect(fencingError(after, { writer: 'late', epoch: 30 })).toBeUndefined();
  expect(fencingError(after, { writer: 'late', epoch: 25 })).toMatchObject({ code: 'CLAIM_FENCED' }); // a previous instance
});
