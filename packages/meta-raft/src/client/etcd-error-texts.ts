// etcd error texts that the RobustMQ service does not use, or uses differently. They take precedence over the shared
// texts in rpc-status.ts. The field `next` determines whether a write may be retried. It is "unknown" if etcd may
// already have proposed the write.

import type { NextStep } from '@robustmq/stdx/coded-error';
import type { MetaErrorCode } from '../errors.js';

export interface EtcdText {
  readonly code: MetaErrorCode;
  readonly next?: NextStep;
  /** Advice for the user, if the code does not imply it. */
  readonly hint?: string;
}

const TEXTS: Readonly<Record<string, EtcdText>> = {
  // etcd returns this both for calls with a pending proposal and for new calls.
  'etcdserver: server stopped': { code: 'UNAVAILABLE', next: 'unknown' },
  'etcdserver: request timed out, possibly due to connection lost': { code: 'OUTCOME_UNKNOWN' },
  'etcdserver: leader changed': { code: 'UNAVAILABLE', next: 'unknown' },
  // The call had no effect, because the member is starting or is a learner.
  'etcdserver: not capable': { code: 'UNAVAILABLE', hint: 'The member is starting.' },
  'etcdserver: rpc not supported for learner': { code: 'UNAVAILABLE', hint: 'Give the addresses of voting members.' },
  'etcdserver: too many operations in txn request': {
    code: 'TOO_LARGE',
    hint: 'Start etcd with --max-txn-ops=128 or more.',
  },
  'etcdserver: mvcc: database space exceeded': {
    code: 'NO_SPACE',
    hint: 'Compact and defragment etcd, or raise --quota-backend-bytes, then disarm its alarm.',
  },
  'etcdserver: user name is empty': { code: 'UNAUTHENTICATED', hint: 'This etcd requires a user and a password.' },
  'etcdserver: authentication failed, invalid user ID or password': {
    code: 'UNAUTHENTICATED',
    hint: 'The user is unknown or the password is wrong.',
  },
  'etcdserver: revision of auth store is old': { code: 'UNAUTHENTICATED' },
  'etcdserver: permission denied': {
    code: 'UNAUTHENTICATED',
    hint: 'Grant a role of the user readwrite on the prefix of this cluster.',
  },
};

export const ETCD_TEXTS: ReadonlyMap<string, EtcdText> = new Map(Object.entries(TEXTS));
