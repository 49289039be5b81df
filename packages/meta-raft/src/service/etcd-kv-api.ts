import { accepted, checkLimits } from '../client/call-to-command-mapping.js';
import { deleteFromWire, putFromWire, queryFromWire, transactionFromWire } from '../client/etcd-request-codec.js';
import { answerToWire, rangeAnswerToWire } from '../client/etcd-response-codec.js';
import { MetaError } from '../errors.js';
import type {
  DeleteRangeResponse,
  KVServer,
  PutResponse,
  RangeResponse,
  TxnResponse,
} from '../gen/etcdserverpb/rpc.js';
import {
  type CommandResult,
  everyOperation,
  type OperationAnswer,
  type RequestIdentity,
  type StateOperation,
  type StateTransaction,
} from '../state/command.js';
import { responseHeader, type ServiceContext } from './service-context.js';
import { identityOf, unary } from './unary-handler.js';

type Transacted = Extract<CommandResult, { readonly kind: 'transacted' }>;
type Requested = { readonly identity?: RequestIdentity };

/**
 * Implements etcdserverpb.KV. Every member serves it: writes are forwarded to the leader, and reads wait for a read
 * barrier.
 */
export function createKvService(context: ServiceContext): KVServer {
  const transact = (transaction: StateTransaction, requested: Requested) =>
    proposeTransaction(context, transaction, requested);
  const one = async (operation: StateOperation, requested: Requested) => {
    const result = await transact({ when: [], then: [operation], otherwise: [] }, requested);
    const [answer] = result.answers;
    if (!answer) throw new MetaError('FAILED', 'The operation returned no result.');
    return { answer, revision: result.revision };
  };
  return {
    range: unary(async (request): Promise<RangeResponse> => {
      const query = queryFromWire(request);
      if (context.access.bypass?.refusal) throw context.access.bypass.refusal;
      if (!request.serializable) await context.access.readBarrier();
      const answer = context.access.state.range(query);
      if ('kind' in answer) throw new MetaError(answer.code, answer.message);
      return rangeAnswerToWire(answer, responseHeader(context));
    }),
    put: unary(async (request, call): Promise<PutResponse> => {
      context.quota?.assertMayStore(call.metadata);
      const { answer, revision } = await one(putFromWire(request), identityOf(call));
      const message = answerToWire(expectAnswer(answer, 'put'), responseHeader(context, revision));
      return responseOf(message.response, 'responsePut');
    }),
    deleteRange: unary(async (request, call): Promise<DeleteRangeResponse> => {
      const { answer, revision } = await one(deleteFromWire(request), identityOf(call));
      const message = answerToWire(expectAnswer(answer, 'delete'), responseHeader(context, revision));
      return responseOf(message.response, 'responseDeleteRange');
    }),
    txn: unary(async (request, call): Promise<TxnResponse> => {
      const transaction = transactionFromWire(request);
      if ([...everyOperation(transaction)].some(({ op }) => op === 'put')) context.quota?.assertMayStore(call.metadata);
      const result = isReadOnly(transaction)
        ? await transact(transaction, {})
        : await transact(transaction, identityOf(call));
      const header = responseHeader(context, result.revision);
      const responses = result.answers.map((answer) => answerToWire(answer, header));
      return { header, succeeded: result.branch === 'then', responses };
    }),
    compact: unary(async ({ revision }) => {
      const body = { kind: 'compact', revision: Math.max(0, revision) } as const;
      accepted(await context.access.propose({ body }), 'compacted');
      return { header: responseHeader(context) };
    }),
  };
}

async function proposeTransaction(
  context: ServiceContext,
  transaction: StateTransaction,
  requested: Requested,
): Promise<Transacted> {
  checkLimits(transaction, context.limits);
  return accepted(
    await context.access.propose({ body: { kind: 'transact', ...transaction }, ...requested }),
    'transacted',
  );
}

/** Returns whether a transaction only reads. Such a transaction is idempotent, so it needs no deduplication. */
function isReadOnly(transaction: StateTransaction): boolean {
  const operations = [...everyOperation(transaction)];
  // An empty transaction does not count as read-only. Clients send it to register for deduplication, so it must go
  // through the log.
  return operations.length > 0 && operations.every((operation) => operation.op === 'range');
}

function expectAnswer<Op extends OperationAnswer['op']>(answer: OperationAnswer, op: Op): OperationAnswer {
  if (answer.op !== op) throw new MetaError('FAILED', `A ${op} returned the result of a ${answer.op}.`);
  return answer;
}

function responseOf<U extends { readonly $case: string; readonly value: unknown }, Case extends U['$case']>(
  union: U | undefined,
  wanted: Case,
): Extract<U, { readonly $case: Case }>['value'] {
  if (union?.$case !== wanted) throw new MetaError('FAILED', `Expected a ${wanted} but got ${union?.$case}.`);
  return union.value as Extract<U, { readonly $case: Case }>['value']; // checked above
}
