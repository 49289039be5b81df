// Maps errors to and from gRPC statuses. Stock etcd clients match on the status code and text. If etcd has the same
// error, we therefore use etcd's code and text. Our client reads the error code and the full message from the gRPC
// metadata.

import { Metadata, type ServiceError, status } from '@grpc/grpc-js';
import { errorMessage, type NextStep } from '@robustmq/stdx/coded-error';
import { META_ERRORS, MetaError, type MetaErrorCode } from '../errors.js';
import {
  NEVER_PICKED,
  NEVER_SENT,
  NO_CONNECTION,
  neverConnected,
  parseConnectionError,
  rpcDetailsOf,
} from './connection-error.js';
import { ETCD_TEXTS } from './etcd-error-texts.js';

const CODE_KEY = 'robustmq-error';
const NEXT_KEY = 'robustmq-next';
const MESSAGE_KEY = 'robustmq-message-bin';

interface RpcStatus {
  readonly code: status;
  readonly text: string;
}

/** Order matters: if two error codes share an etcd text, the text maps to the first code. */
const STATUS: Readonly<Record<MetaErrorCode, RpcStatus>> = {
  COMPACTED: { code: status.OUT_OF_RANGE, text: 'etcdserver: mvcc: required revision has been compacted' },
  FUTURE_REVISION: { code: status.OUT_OF_RANGE, text: 'etcdserver: mvcc: required revision is a future revision' },
  LEASE_NOT_FOUND: { code: status.NOT_FOUND, text: 'etcdserver: requested lease not found' },
  LEASE_EXISTS: { code: status.FAILED_PRECONDITION, text: 'etcdserver: lease already exists' },
  TTL_TOO_LARGE: { code: status.OUT_OF_RANGE, text: 'etcdserver: too large lease TTL' },
  BAD_TRANSFEREE: { code: status.FAILED_PRECONDITION, text: 'etcdserver: bad leader transferee' },
  MEMBER_NOT_FOUND: { code: status.NOT_FOUND, text: 'etcdserver: member not found' },
  MEMBER_EXISTS: { code: status.FAILED_PRECONDITION, text: 'etcdserver: Peer URLs already exists' },
  NOT_LEARNER: { code: status.FAILED_PRECONDITION, text: 'etcdserver: can only promote a learner member' },
  LEARNER_NOT_READY: {
    code: status.FAILED_PRECONDITION,
    text: 'etcdserver: can only promote a learner member which is in sync with leader',
  },
  UNHEALTHY: { code: status.UNAVAILABLE, text: 'etcdserver: unhealthy cluster' },
  REMOVED: {
    code: status.FAILED_PRECONDITION,
    text: 'etcdserver: the member has been permanently removed from the cluster',
  },
  KEY_NOT_FOUND: { code: status.INVALID_ARGUMENT, text: 'etcdserver: key not found' },
  DUPLICATE_KEY: { code: status.INVALID_ARGUMENT, text: 'etcdserver: duplicate key given in txn request' },
  TOO_LARGE: { code: status.INVALID_ARGUMENT, text: 'etcdserver: request is too large' },
  INVALID: { code: status.INVALID_ARGUMENT, text: 'etcdserver: key is not provided' },
  NO_SPACE: { code: status.RESOURCE_EXHAUSTED, text: 'etcdserver: mvcc: database space exceeded' },
  OVERLOADED: { code: status.RESOURCE_EXHAUSTED, text: 'etcdserver: too many requests' },
  UNAVAILABLE: { code: status.UNAVAILABLE, text: 'etcdserver: no leader' },
  NOT_LEADER: { code: status.FAILED_PRECONDITION, text: 'etcdserver: not leader' },
  DEADLINE: { code: status.UNAVAILABLE, text: 'etcdserver: request timed out' },
  OUTCOME_UNKNOWN: {
    code: status.UNAVAILABLE,
    text: 'etcdserver: request timed out, possibly due to previous leader failure',
  },
  FORGOTTEN: { code: status.ABORTED, text: 'etcdserver: the outcome of a repeated request is no longer known' },
  FENCED: { code: status.FAILED_PRECONDITION, text: 'etcdserver: the epoch of the writer has passed' },
  NOT_SUPPORTED: { code: status.FAILED_PRECONDITION, text: 'etcdserver: not capable' },
  UNAUTHENTICATED: { code: status.UNAUTHENTICATED, text: 'etcdserver: invalid auth token' },
  WRONG_CLUSTER: { code: status.FAILED_PRECONDITION, text: 'etcdserver: cluster ID mismatch' },
  WRONG_INCARNATION: { code: status.FAILED_PRECONDITION, text: 'etcdserver: member incarnation mismatch' },
  ALREADY_FOUNDED: { code: status.FAILED_PRECONDITION, text: 'etcdserver: cluster is founded already' },
  INVALID_ARGUMENT: { code: status.INVALID_ARGUMENT, text: 'etcdserver: invalid argument' },
  ADDRESS_IN_USE: { code: status.FAILED_PRECONDITION, text: 'etcdserver: address is in use' },
  DIRECTORY_IN_USE: { code: status.FAILED_PRECONDITION, text: 'etcdserver: data directory is in use' },
  DIRECTORY_MISMATCH: { code: status.FAILED_PRECONDITION, text: 'etcdserver: data directory mismatch' },
  DAMAGED: { code: status.DATA_LOSS, text: 'etcdserver: corrupt cluster' },
  DIVERGED: { code: status.DATA_LOSS, text: 'etcdserver: corrupt cluster' },
  FAILED: { code: status.UNAVAILABLE, text: 'etcdserver: server stopped after a storage failure' },
  CLOSED: { code: status.UNAVAILABLE, text: 'etcdserver: server stopped' },
};

export interface RpcFailure {
  readonly code: status;
  readonly details: string;
  readonly metadata: Metadata;
}

/**
 * Converts an error to a gRPC failure. Anything but a MetaError is a bug and maps to INTERNAL. If etcd has several
 * texts for one error code, the error's `cause` holds the text to send.
 */
export function toRpcFailure(error: unknown): RpcFailure {
  const metadata = new Metadata();
  if (!(error instanceof MetaError)) return { code: status.INTERNAL, details: errorMessage(error), metadata };
  const { code, text } = STATUS[error.code];
  metadata.set(CODE_KEY, error.code);
  metadata.set(NEXT_KEY, error.next);
  metadata.set(MESSAGE_KEY, Buffer.from(error.message));
  return { code, details: typeof error.cause === 'string' ? error.cause : text, metadata };
}

/**
 * The service behind an endpoint: the metadata nodes or an external etcd. The two are configured by different settings.
 */
export type Backend = keyof typeof ADVICE;

const ADVICE = {
  nodes: {
    certificate:
      "both sides need a certificate of the cluster's authority, for the host that is called (grpc.tls.cert, key and ca; a node is called at its advertise_host), or else the same grpc.secret and cluster_name; with the meta-raft or journal-engine library, check the tls, secret and clusterName options",
    tls: 'only one side uses grpc.tls; to upgrade, join or call a cluster without TLS, set grpc.tls.from_secret = false; with the meta-raft or journal-engine library, pass the tls option to every node and client, or to none',
    refusal: "it refuses this side's certificate (or its grpc.secret), or ",
    login: 'Give the shared secret the cluster was started with.',
    majority: 'Is a majority of the nodes running?',
    address:
      "Is this the gRPC address of a metadata node? On a node without the meta role, a command needs that node's join or meta.peers: pass its --data-path, --config or --set flags.",
  },
  etcd: {
    certificate:
      'the certificate of etcd must be valid for the host, and signed by a public authority or the one in meta.etcd.ca; if etcd asks for a client certificate, set meta.etcd.cert and key',
    tls: 'http:// or https:// in meta.etcd.endpoints does not match, or etcd asks for a client certificate (meta.etcd.cert and key)',
    refusal: '',
    login: 'Check meta.etcd.username and password, and the permissions of that user.',
    majority: 'Is a majority of the members of etcd running?',
    address: 'Does meta.etcd.endpoints name the client port of an etcd 3.4 or later?',
  },
} as const;

/** Converts a failed call to a metadata node or etcd into a MetaError whose message names `endpoint`. */
export function fromRpcFailure(failure: ServiceError, endpoint: string, backend: Backend = 'nodes'): MetaError {
  const [code] = failure.metadata?.get(CODE_KEY) ?? [];
  if (typeof code === 'string' && code in META_ERRORS) {
    const [text] = failure.metadata.get(MESSAGE_KEY);
    const [next] = failure.metadata.get(NEXT_KEY);
    const known = code as MetaErrorCode; // checked by `in` above
    const message = text?.toString() ?? failure.details;
    const error = new MetaError(known, message, { cause: failure, ...(isNextStep(next) ? { next } : {}) });
    // To its caller, a node that shuts down is like a lost connection: another node can serve, or this one later.
    return known === 'CLOSED' ? new MetaError('UNAVAILABLE', message, { cause: error, next: 'unknown' }) : error;
  }
  const foreign = ETCD_TEXTS.get(failure.details);
  if (foreign) {
    const { code: mappedCode, next: nextStep, hint } = foreign;
    const message = `${endpoint}: ${failure.details}.${hint === undefined ? '' : ` ${hint}`}`;
    return new MetaError(mappedCode, message, {
      cause: failure,
      ...(nextStep === undefined ? {} : { next: nextStep }),
    });
  }
  const found = Object.entries(STATUS).find(([, known]) => known.text === failure.details);
  // a key of STATUS
  if (found) return new MetaError(found[0] as MetaErrorCode, `${endpoint}: ${failure.details}.`, { cause: failure });
  return fromStatusCode(failure, endpoint, backend);
}

/** Whether the server lacks the method, and has therefore done nothing. */
export function isUnimplemented(failure: unknown): boolean {
  return typeof failure === 'object' && failure !== null && 'code' in failure && failure.code === status.UNIMPLEMENTED;
}

function fromStatusCode(failure: ServiceError, endpoint: string, backend: Backend): MetaError {
  const advice = ADVICE[backend];
  const detail = `${endpoint} answered: ${failure.details || failure.message}.`;
  switch (failure.code) {
    case status.UNAVAILABLE:
      if (failure.details.startsWith(NEVER_SENT)) {
        return new MetaError(
          'UNAVAILABLE',
          `${endpoint} cannot be reached${connectionErrorDetail(failure.details, backend)}; nothing was done.`,
          {
            cause: failure,
          },
        );
      }
      // A lost connection also yields this status, so the request may have been sent.
      return new MetaError('UNAVAILABLE', `${detail} The call may be tried again.`, {
        cause: failure,
        next: 'unknown',
      });
    case status.DEADLINE_EXCEEDED:
      if (NEVER_PICKED.test(failure.details)) {
        return new MetaError('UNAVAILABLE', `${endpoint} cannot be reached; nothing was done.`, { cause: failure });
      }
      return new MetaError('DEADLINE', `No response from ${endpoint} within the time limit. ${advice.majority}`, {
        cause: failure,
      });
    case status.CANCELLED:
      return new MetaError('OUTCOME_UNKNOWN', detail, { cause: failure });
    case status.UNAUTHENTICATED:
    case status.PERMISSION_DENIED:
      return new MetaError('UNAUTHENTICATED', `${detail} ${advice.login}`, {
        cause: failure,
      });
    case status.RESOURCE_EXHAUSTED:
      // gRPC rejects oversized messages. If the oversized message was the response, the write may have been applied.
      return new MetaError('OVERLOADED', detail, { cause: failure, next: 'unknown' });
    case status.INVALID_ARGUMENT:
    case status.OUT_OF_RANGE:
    case status.NOT_FOUND:
    case status.FAILED_PRECONDITION:
    case status.ALREADY_EXISTS:
      return new MetaError('INVALID', detail, { cause: failure });
    case status.UNIMPLEMENTED:
      return new MetaError('NOT_SUPPORTED', `${detail} ${advice.address}`, { cause: failure });
    default:
      return new MetaError('OUTCOME_UNKNOWN', detail, { cause: failure });
  }
}

/**
 * Returns a readable reason for a failed call, without grpc-js jargon for connection failures.
 *
 * @internal
 */
export function rpcErrorMessage({ details }: Pick<ServiceError, 'details'>): string {
  return details.startsWith(NEVER_SENT) ? `${NO_CONNECTION}${connectionErrorDetail(details, 'nodes')}` : details;
}

function connectionErrorDetail(details: string, backend: Backend): string {
  const { kind, reason } = parseConnectionError(details);
  switch (kind) {
    case 'certificate':
      return ` (${reason}): ${ADVICE[backend].certificate}`;
    case 'plaintext':
      return ` (${reason}): ${ADVICE[backend].tls}`;
    case 'closed':
      return ` (the connection closed before the gRPC handshake: the server is stalled, or ${ADVICE[backend].refusal}${ADVICE[backend].tls})`;
    case 'network':
      return reason === '' || reason === 'null' ? '' : ` (${reason})`;
  }
}

/**
 * Keeps a node that is down from hiding the failed handshake with another node, over the attempts of one call.
 *
 * @internal
 */
export class FailoverErrors<Failure extends Error & { readonly code: string; readonly next: NextStep }> {
  #handshake: { readonly address: string; readonly error: Failure } | undefined;

  /** Returns the error to report. It has the `code` and `next` of `error`, which decide whether a retry is safe. */
  record(address: string, error: Failure): Failure {
    if (this.#handshake?.address === address) this.#handshake = undefined;
    if (!neverConnected(error)) return error;
    if (parseConnectionError(rpcDetailsOf(error)).kind !== 'network') this.#handshake = { address, error };
    const earlier = this.#handshake?.error;
    return earlier?.code === error.code && earlier.next === error.next ? earlier : error;
  }
}

export function isNextStep(value: unknown): value is NextStep {
  return value === 'later' || value === 'elsewhere' || value === 'unknown' || value === 'never';
}
