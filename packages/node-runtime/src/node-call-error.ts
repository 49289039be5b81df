// Why a call to a node failed. A node sends the kind of its refusal as a code, beside the text.

import { NO_CONNECTION } from '@robustmq/meta-raft/internal';
import { RuntimeError } from './errors.js';

/** The node has not run the request. `unauthenticated` means that the shared secret is missing or wrong. */
export const NODE_FAILURES = ['unsupported', 'starting', 'unreachable', 'unauthenticated'] as const;
export type NodeFailure = (typeof NODE_FAILURES)[number];

/** USAGE if the node has refused the request, and otherwise NO_ANSWER. */
export class NodeCallError extends RuntimeError {
  override name = 'RuntimeError';
  readonly failure: NodeFailure | undefined;

  constructor(code: 'USAGE' | 'NO_ANSWER', message: string, failure?: NodeFailure) {
    super(code, message);
    this.failure = failure;
  }
}

/** The node that was called is running, but has another secret or certificate than the caller. */
export class CredentialMismatch extends NodeCallError {
  override name = 'CredentialMismatch';
}

// Commands match these words in the responses of the API, so they must not change.
const ITS_VERSION = 'its version';
const STILL_STARTING = 'it is still starting';

export const stillStarting = (): NodeCallError => new NodeCallError('USAGE', STILL_STARTING, 'starting');

export const unsupportedByVersion = (what: string, code: 'USAGE' | 'NO_ANSWER' = 'USAGE'): NodeCallError =>
  new NodeCallError(code, `${ITS_VERSION} does not support this ${what}`, 'unsupported');

/** Recognizes a reason in `unreachableNodes` of the API, which has no code. */
export function nodeFailureIn(reason: string): NodeFailure | undefined {
  if (reason.startsWith(ITS_VERSION)) return 'unsupported';
  if (reason === STILL_STARTING) return 'starting';
  return reason.startsWith(NO_CONNECTION) ? 'unreachable' : undefined;
}
