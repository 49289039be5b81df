// The connection to one journal node: its streams and its unary calls.

import type { MethodDefinition, ServiceError } from '@grpc/grpc-js';
import { channelCredentials } from '@robustmq/meta-raft/client';
import { Backoff } from '@robustmq/stdx/backoff';
import type { Clock } from '@robustmq/stdx/clock';
import type { Prng } from '@robustmq/stdx/prng';
import { STORAGE_LIMITS, StorageError } from '@robustmq/storage-adapter';
import { JournalServiceClient } from '../gen/robustmq/journal/v1/journal.js';
import { timeoutFor } from '../model/size-scaled-timeout.js';
import { type CallIdentity, callMetadata } from '../transport/call-metadata.js';
import { CHANNEL_OPTIONS } from '../transport/channel-options.js';
import { JOURNAL_SERVICE } from '../transport/grpc-service-definitions.js';
import { grpcChannel, type JournalChannel, type LocalJournal } from '../transport/journal-channel.js';
import { type FailedCall, fromRpcFailure } from '../transport/rpc-error-mapping.js';
import { AppendConnection } from './append-connection.js';
import type { ResolvedRemoteStorageOptions } from './remote-options.js';
import { TailConnection } from './tail-connection.js';

const RECONNECT = { firstMs: 20, longestMs: 250 };
const PAGE_TRANSFER_MS = Math.ceil(timeoutFor(0, STORAGE_LIMITS.recordBytesMax));

export interface JournalNode {
  readonly node: number;
  /** The host:port of the node's gRPC server. */
  readonly address: string;
}

type Methods = Omit<typeof JOURNAL_SERVICE, 'append' | 'tail'>;

export type UnaryMethod = keyof Methods;
export type RequestOf<Method extends UnaryMethod> = Parameters<Methods[Method]['requestSerialize']>[0];
export type ResponseOf<Method extends UnaryMethod> = ReturnType<Methods[Method]['responseDeserialize']>;

export interface NodeConnectionDeps {
  readonly clock: Clock;
  readonly prng: Prng;
  /** The journal node of this process, which is called without the network. */
  readonly local?: LocalJournal | undefined;
}

export class NodeConnection {
  readonly node: number;
  readonly address: string;
  readonly append: AppendConnection;
  readonly tail: TailConnection;
  readonly #channel: JournalChannel;
  readonly #openChannel: () => JournalChannel;
  #probeChannel: JournalChannel | undefined;
  readonly #options: ResolvedRemoteStorageOptions & CallIdentity;
  readonly #clock: Clock;

  constructor(
    { node, address }: JournalNode,
    options: ResolvedRemoteStorageOptions & CallIdentity,
    { clock, prng, local }: NodeConnectionDeps,
  ) {
    this.node = node;
    this.address = address;
    this.#options = options;
    this.#clock = clock;
    const channelOptions = { ...CHANNEL_OPTIONS, 'grpc-node.flow_control_window': options.receiveWindowBytes };
    this.#openChannel = () =>
      local?.node === node
        ? local.channel
        : grpcChannel(new JournalServiceClient(address, channelCredentials(options.credentials), channelOptions));
    this.#channel = this.#openChannel();
    const { attemptTimeoutMs: connectTimeoutMs, frameBytes, lingerMs } = options;
    const where = () => this.where;
    const shared = { channel: this.#channel, identity: options, node, where, clock, connectTimeoutMs };
    this.append = new AppendConnection({ ...shared, backoff: new Backoff(RECONNECT, prng), frameBytes, lingerMs });
    this.tail = new TailConnection({ ...shared, backoff: new Backoff(RECONNECT, prng) });
  }

  get where(): string {
    return `journal node ${this.node} at ${this.address}`;
  }

  /** Makes one attempt. Rejects with a FailedCall. */
  call<Method extends UnaryMethod>(
    name: Method,
    request: RequestOf<Method>,
    timeoutMs: number,
  ): Promise<ResponseOf<Method>> {
    return this.#call(this.#channel, name, request, timeoutMs);
  }

  /**
   * Resolves if the node responds, and rejects with a FailedCall otherwise. Probes have their own socket, because they
   * would wait behind large appends and pages, so that a busy node would count as unreachable.
   */
  async probe(timeoutMs: number): Promise<void> {
    this.#probeChannel ??= this.#openChannel();
    await this.#call(this.#probeChannel, 'describe', {}, timeoutMs);
  }

  #call<Method extends UnaryMethod>(
    channel: JournalChannel,
    name: Method,
    request: RequestOf<Method>,
    timeoutMs: number,
  ): Promise<ResponseOf<Method>> {
    // The compiler cannot correlate the method with its request type.
    const method = JOURNAL_SERVICE[name] as unknown as MethodDefinition<RequestOf<Method>, ResponseOf<Method>>;
    const metadata = callMetadata(this.#options, this.node);
    return new Promise((resolve, reject: (failed: FailedCall) => void) => {
      const answered = (failure: ServiceError | null, response?: ResponseOf<Method>) => {
        timer.cancel();
        if (failure) reject(fromRpcFailure(failure, this.where));
        else resolve(response as ResponseOf<Method>); // set unless the call failed
      };
      const call = channel.call(method, request, metadata, answered);
      const timeOut = (afterMs: number) => {
        const text = `${this.where} did not respond within ${Math.round(afterMs)} ms`;
        reject({ error: new StorageError('UNAVAILABLE', text), fate: 'lost' });
        call.cancel();
      };
      // A page that has begun to arrive may hold a large record, and a retry would start its transfer again. The keepalive
      // detects a node that dies meanwhile.
      let isArriving = false;
      if (name === 'read')
        call.once('metadata', () => {
          isArriving = true;
        });
      let timer = this.#clock.setTimer(timeoutMs, () => {
        if (isArriving) timer = this.#clock.setTimer(PAGE_TRANSFER_MS, () => timeOut(timeoutMs + PAGE_TRANSFER_MS));
        else timeOut(timeoutMs);
      });
    });
  }

  close(): void {
    this.append.close();
    this.tail.close();
    this.#channel.close();
    this.#probeChannel?.close();
  }
}
