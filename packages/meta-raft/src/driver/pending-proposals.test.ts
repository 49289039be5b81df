import { expect, it } from '@jest/globals';
import type { Raft } from '../core/raft.js';
import type { CommittedSlice } from '../core/ready.js';
import type { Membership } from '../core/types.js';
import { PendingCall } from './pending-call.js';
import { PendingProposals } from './pending-proposals.js';

const payload = Buffer.from('command');

/** Proposes at index 7 in term 2, then applies the entry that index 7 has in the end. */
function proposeAndApply(term: number) {
  const proposals = new PendingProposals<string>(10);
  const call = new PendingCall<string | Membership>({}, { nowMs: 0, timeoutMs: 1_000 });
  proposals.enqueue({ payload, onlyInTerm: undefined, call });
  const leader = { propose: () => ({ outcome: 'appended', firstIndex: 7, term: 2 }) };
  proposals.submitTo(leader as unknown as Raft, 1024); // nothing else is called
  const slice = { entries: [{ index: 7, term, kind: 'command', payload }] };
  proposals.applied(slice as unknown as CommittedSlice, ['result']); // no membership entry
  return call.promise;
}

it('a proposal gets the result of its own entry, never that of a later leader at the same index', async () => {
  expect(await proposeAndApply(2)).toBe('result');
  await expect(proposeAndApply(3)).rejects.toMatchObject({ code: 'UNAVAILABLE', next: 'later' });
});
