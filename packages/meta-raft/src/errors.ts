import { ArgumentChecks } from '@robustmq/stdx/argument-checks';
import { CodedError, type CodedErrorOptions, type ErrorCatalogue, type NextStep } from '@robustmq/stdx/coded-error';
import { shareClassIdentity } from '@robustmq/stdx/module-copies';

export const META_ERRORS = {
  NOT_LEADER: { next: 'elsewhere', when: 'this node is not the leader of the group' },
  UNAVAILABLE: {
    next: 'later',
    when: 'no leader is known, no endpoint is reachable, or a membership change is in progress',
  },
  DEADLINE: { next: 'unknown', when: 'the request timed out; the change may still be applied' },
  OUTCOME_UNKNOWN: {
    next: 'unknown',
    when: 'the connection or the leader was lost before the response; the change may or may not have been applied',
  },
  FORGOTTEN: {
    next: 'unknown',
    when: 'a write was retried after the result of its first attempt was evicted; read the state before trying again',
  },
  OVERLOADED: { next: 'later', when: 'a queue, size or request limit is reached; retry later' },
  NO_SPACE: {
    next: 'later',
    when: 'the metadata disk is full, or too many files are open, or the memory has no room for the data of an etcd client; nothing was done, and writes resume when that ends',
  },
  COMPACTED: { next: 'never', when: 'the revision was compacted; list the keys again and resume from that revision' },
  FUTURE_REVISION: { next: 'never', when: 'the revision is in the future' },
  LEASE_NOT_FOUND: { next: 'never', when: 'the lease expired, was revoked or never existed; grant a new one' },
  LEASE_EXISTS: { next: 'never', when: 'a lease with that id already exists' },
  TTL_TOO_LARGE: { next: 'never', when: 'the requested lease TTL exceeds the maximum' },
  BAD_TRANSFEREE: { next: 'never', when: 'the target of a leadership transfer is not a voter' },
  MEMBER_NOT_FOUND: { next: 'never', when: 'a membership change names a node that is not a member' },
  MEMBER_EXISTS: { next: 'never', when: 'the node to add has the id or address of an existing member' },
  NOT_LEARNER: { next: 'never', when: 'the node to promote is not a learner' },
  LEARNER_NOT_READY: { next: 'later', when: 'the learner to promote has not caught up with the leader' },
  UNHEALTHY: {
    next: 'later',
    when: 'a membership change would leave no live quorum; nothing was changed',
  },
  REMOVED: { next: 'never', when: 'the node was removed from the cluster; its id cannot be reused' },
  WRONG_INCARNATION: {
    next: 'never',
    when: 'a node has a different data directory than the cluster expects for its id; correct data_path or, if the directory is lost, remove the member and add it under a new id',
  },
  ALREADY_FOUNDED: {
    next: 'never',
    when: 'a fresh node is configured to bootstrap a cluster, but a peer already belongs to one; start it with meta.join under a new id',
  },
  FENCED: { next: 'never', when: 'another process has taken over with a higher epoch; nothing was done' },
  KEY_NOT_FOUND: { next: 'never', when: 'a put that keeps the old value or lease found no such key' },
  DUPLICATE_KEY: { next: 'never', when: 'a transaction changes the same key twice' },
  INVALID: { next: 'never', when: 'a key, value, range, revision, ttl or option is out of its legal range' },
  INVALID_ARGUMENT: { next: 'never', when: 'an argument is missing or has the wrong type; the message names it' },
  TOO_LARGE: { next: 'never', when: 'a request exceeds the size or operation limit' },
  NOT_SUPPORTED: { next: 'never', when: 'this service does not offer the operation' },
  UNAUTHENTICATED: {
    next: 'never',
    when: 'the shared secret is missing or wrong; with etcd, the credentials are wrong or the role has no permission for the key',
  },
  WRONG_CLUSTER: { next: 'never', when: 'the other side belongs to another cluster, or speaks another protocol' },
  ADDRESS_IN_USE: { next: 'later', when: 'the node cannot listen on its address' },
  DIRECTORY_IN_USE: { next: 'later', when: 'another node has locked the data directory' },
  DIRECTORY_MISMATCH: {
    next: 'never',
    when: 'the data directory belongs to another node, cluster or format version; nothing was changed in it',
  },
  DIVERGED: {
    next: 'never',
    when: 'this node has committed changes that the cluster has continued without, because another node lost data; move its directory aside, never delete it, and replace the node',
  },
  DAMAGED: {
    next: 'never',
    when: 'the log or state on disk is corrupt; repair the directory, or replace this node with one that has an empty directory and a new id',
  },
  FAILED: {
    next: 'unknown',
    when: 'storage failed permanently (a write or fsync error); this node has stopped serving',
  },
  CLOSED: { next: 'never', when: 'the client or the service was closed' },
} as const satisfies ErrorCatalogue;

/** Advice appended to errors about damaged files. */
export const REPAIR_OR_REPLACE =
  'Repair the directory, or move it aside and replace this node with one that has an empty directory and a new id.';

export type MetaErrorCode = keyof typeof META_ERRORS;

export interface MetaErrorOptions extends CodedErrorOptions {
  /**
   * Overrides the code's default advice for the caller. For example, losing the leader mid-request is UNAVAILABLE with
   * 'unknown'.
   */
  readonly next?: NextStep;
}

/** The error class of this package. */
export class MetaError extends CodedError<MetaErrorCode> {
  constructor(code: MetaErrorCode, message: string, options: MetaErrorOptions = {}) {
    const { next, ...rest } = options;
    const kind = META_ERRORS[code];
    super({ code, kind: next === undefined ? kind : { ...kind, next } }, message, rest);
  }
}
shareClassIdentity(MetaError, 'MetaError');

export const check: ArgumentChecks = new ArgumentChecks((problem) => new MetaError('INVALID_ARGUMENT', problem));
