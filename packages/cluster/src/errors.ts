import { ArgumentChecks } from '@robustmq/stdx/argument-checks';
import { CodedError, type CodedErrorOptions, type ErrorCatalogue } from '@robustmq/stdx/coded-error';
import { shareClassIdentity } from '@robustmq/stdx/module-copies';

export const CLUSTER_ERRORS = {
  INVALID_ARGUMENT: { next: 'never', when: 'an argument is missing or invalid; the message names it' },
  ADDRESS_IN_USE: { next: 'later', when: 'another process listens on a port of this node' },
  DIRECTORY_IN_USE: { next: 'later', when: 'another node has locked the directory' },
  DIRECTORY_MISMATCH: { next: 'never', when: 'the directory belongs to another node or cluster' },
  UNAVAILABLE: { next: 'later', when: 'the node did not join or rejoin its peers in time; nothing was done' },
  OVERLOADED: { next: 'later', when: 'too many messages are waiting for the node to rejoin; nothing was done' },
  OUTCOME_UNKNOWN: { next: 'unknown', when: 'the node left the cluster during a publish; the message may be stored' },
  UNSAFE_TO_CLOSE: { next: 'later', when: 'the cluster cannot do without this node, which keeps running' },
  FAILED: { next: 'never', when: 'the node cannot run, for example because of its disk or its removal; see `cause`' },
  CLOSED: { next: 'never', when: 'the broker was closed' },
} as const satisfies ErrorCatalogue;

export type ClusterErrorCode = keyof typeof CLUSTER_ERRORS;

/** The error class of this package. */
export class ClusterError extends CodedError<ClusterErrorCode> {
  constructor(code: ClusterErrorCode, message: string, options: CodedErrorOptions = {}) {
    super({ code, kind: CLUSTER_ERRORS[code] }, message, options);
  }
}
shareClassIdentity(ClusterError, 'ClusterError');

export const check: ArgumentChecks = new ArgumentChecks((problem) => new ClusterError('INVALID_ARGUMENT', problem));
