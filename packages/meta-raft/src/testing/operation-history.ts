// Records client operations and their outcomes in order.
//
// The default clock is a counter, which gives unique timestamps within one thread. Pass a shared clock to record across
// threads or machines.

import type { KeyValue, MetaClient } from '../client/meta-client-interface.js';
import { MetaError } from '../errors.js';
import type { ObservedOperation } from './linearizability.js';
import type { RegisterInput, RegisterOutput, SeenValue } from './linearizability-key-model.js';

export type RegisterOperation = ObservedOperation<RegisterInput, RegisterOutput>;

/** An operation's outcome as seen by its client. `failed` means that it definitely had no effect. */
export type OperationEnd<Output> =
  | { readonly end: 'returned'; readonly output: Output }
  | { readonly end: 'failed' }
  | { readonly end: 'unknown' };

export interface HistoryRecord<Input, Output> extends ObservedOperation<Input, Output> {
  readonly end: 'open' | OperationEnd<Output>['end'];
}

type Draft<Input, Output> = {
  -readonly [Field in keyof HistoryRecord<Input, Output>]: HistoryRecord<Input, Output>[Field];
};

export class History<Input, Output> {
  readonly #now: () => number;
  readonly #records: Draft<Input, Output>[] = [];

  constructor(now?: () => number) {
    let events = 0;
    this.#now = now ?? (() => ++events);
  }

  /**
   * Records an invocation, and returns a function to call once with the outcome. Without that call, the outcome is
   * `unknown`.
   */
  begin(client: string, partition: string, input: Input): (end: OperationEnd<Output>) => void {
    const record: Draft<Input, Output> = {
      client,
      partition,
      input,
      output: undefined,
      invokedAt: this.#now(),
      returnedAt: Number.POSITIVE_INFINITY,
      end: 'open',
    };
    this.#records.push(record);
    return (end) => {
      record.end = end.end;
      if (end.end === 'unknown') return;
      record.returnedAt = this.#now();
      if (end.end === 'returned') record.output = end.output;
    };
  }

  /** All records, including failed operations, for a client oracle. */
  get records(): readonly HistoryRecord<Input, Output>[] {
    return this.#records;
  }

  /** The operations for a linearizability checker, excluding failed ones. */
  get operations(): readonly ObservedOperation<Input, Output>[] {
    return this.#records.filter((record) => record.end !== 'failed');
  }

  count(end: HistoryRecord<Input, Output>['end']): number {
    return this.#records.filter((record) => record.end === end).length;
  }
}

export type RegisterHistory = History<RegisterInput, RegisterOutput>;

/** Performs and records an operation. Rejects only for errors other than MetaError. */
export async function recordOperation(
  history: RegisterHistory,
  { name, client }: { readonly name: string; readonly client: MetaClient },
  { key, input }: { readonly key: string; readonly input: RegisterInput },
): Promise<OperationEnd<RegisterOutput>> {
  const ended = history.begin(name, key, input);
  let end: OperationEnd<RegisterOutput>;
  try {
    end = { end: 'returned', output: await perform(client, key, input) };
  } catch (error) {
    if (!(error instanceof MetaError)) throw error;
    end = { end: error.next === 'unknown' || error.code === 'CLOSED' ? 'unknown' : 'failed' };
  }
  ended(end);
  return end;
}

async function perform(client: MetaClient, key: string, input: RegisterInput): Promise<RegisterOutput> {
  switch (input.op) {
    case 'get': {
      const { revision, kvs } = await client.range({ key });
      return { op: 'get', revision, seen: kvs[0] && seenValue(kvs[0]) };
    }
    case 'put':
      return { op: 'put', ...(await client.put(key, Buffer.from(input.value))) };
    case 'delete':
      return { op: 'delete', ...(await client.delete({ key })) };
    case 'cas': {
      const { expected } = input;
      const when =
        expected === undefined
          ? ({ key, target: 'version', operator: '==', value: 0 } as const)
          : ({ key, target: 'value', operator: '==', value: Buffer.from(expected) } as const);
      const put = { put: { key, value: Buffer.from(input.value) } };
      const { succeeded, revision } = await client.transact({ when: [when], then: [put] });
      return { op: 'cas', succeeded, revision };
    }
  }
}

export function seenValue({ value, modRevision, version }: KeyValue): SeenValue {
  return { value: value.toString(), modRevision, version };
}
