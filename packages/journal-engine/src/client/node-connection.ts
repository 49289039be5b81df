// The connection to one journal node: its streams and its unary calls.

import type { MethodDefinition, ServiceError } from '@grpc/grpc-js';
import { Backoff } from '@robustmq/stdx/backoff';
import type { Clock } from '@robustmq/stdx/clock';
import type { Prng } from '@robustmq/stdx/prng';
import { StorageError } from '@robustmq/storage-adapter';
import type { ReserveRequest, ReserveResponse } from '../gen/robustmq/journal/v1/journal.js';
import { type CallIdentity, callMetadata } from '../transport/call-metadata.js';
import { GrpcChannel } from '../transport/grpc-channel.js';
import { JOURNAL_SERVICE } from '../transport/grpc-service-definitions.js';
import type { DuplexCall, JournalChannel, LocalJournal } from '../transport/journal-channel.js';
import { type FailedCall, fromRpcFailure } from '../transport/rpc-error-mapping.js';
import { UNSLICED_BYTES_MAX } from '../transport/sliced-frames.js';
import { AppendConnection } from './append-connection.js';
import type { ResolvedRemoteStorageOptions } from './remote-options.js';
import { readSliced } from './sliced-read.js';
import { TailConnection } from './tail-connection.js';

const RECONNECT = { firstMs: 20, longestMs: 250 };
/** After a large record, this many reads expect another. A wrong guess costs a stream; no guess costs a second disk read. */
const SLICED_READS = 64;

export interface JournalNode {
  readonly node: number;
  /** The host:port of the node's gRPC server. */
  readonly address: string;
}

type Methods = Omit<typeof JOURNAL_SERVICE, 'append' | 'tail' | 'readSliced' | 'reserve'>;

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
  /**
   * Appends do not share a socket with pages. In older releases of Node, an HTTP/2 session stops reading during a write,
   * so it deadlocks if both ends write more than the socket buffers hold.
   */
  readonly #appendChannel: JournalChannel;
  readonly #openChannel: () => JournalChannel;
  #probeChannel: JournalChannel | undefined;
  readonly #options: ResolvedRemoteStorageOptions & CallIdentity;
  #slicedReadsLeft = 0;

  constructor(
    { node, address }: JournalNode,
    options: ResolvedRemoteStorageOptions & CallIdentity,
    { clock, prng, local }: NodeConnectionDeps,
  ) {
    this.node = node;
    this.address = address;
    this.#options = options;
    const { credentials, receiveWindowBytes } = options;
    this.#openChannel = () =>
      local?.node === node ? local.channel : new GrpcChannel(address, { clock, credentials, receiveWindowBytes });
    this.#channel = this.#openChannel();
    this.#appendChannel = this.#openChannel();
    const { attemptTimeoutMs: connectTimeoutMs, frameBytes, lingerMs } = options;
    const where = () => this.where;
    const shared = { identity: options, node, where, clock, connectTimeoutMs };
    this.append = new AppendConnection({
      ...shared,
      channel: this.#appendChannel,
      backoff: new Backoff(RECONNECT, prng),
      frameBytes,
      lingerMs,
    });
    this.tail = new TailConnection({ ...shared, channel: this.#channel, backoff: new Backoff(RECONNECT, prng) });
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

  openReservation(): DuplexCall<ReserveRequest, ReserveResponse> {
    return this.#channel.stream(JOURNAL_SERVICE.reserve, callMetadata(this.#options, this.node));
  }

  /** Like call('read'), but a large record arrives in slices. */
  async read(request: RequestOf<'read'>, timeoutMs: number): Promise<ResponseOf<'read'>> {
    if (this.#slicedReadsLeft <= 0) {
      const response = await this.call('read', { ...request, takesSlices: true }, timeoutMs);
      if (!response.needsSlices) return response;
    }
    const call = this.#channel.stream(
      JOURNAL_SERVICE.readSliced,
      callMetadata(this.#options, this.node),
      'one response',
    );
    try {
      const response = await readSliced(call, { request, timeoutMs, channel: this.#channel, where: this.where });
      this.#slicedReadsLeft = response.page.length > UNSLICED_BYTES_MAX ? SLICED_READS : this.#slicedReadsLeft - 1;
      return response;
    } catch (failed) {
      this.#slicedReadsLeft = 0; // the node may have been downgraded
      throw failed;
    }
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
      const timer = channel.setDeadline(timeoutMs, () => {
        const text = `${this.where} did not respond within ${Math.round(timeoutMs)} ms`;
        reject({ error: new StorageError('UNAVAILABLE', text), fate: 'lost' });
        call.cancel();
      });
    });
  }

  close(): void {
    this.append.close();
    this.tail.close();
    this.#channel.close();
    this.#appendChannel.close();
    this.#probeChannel?.close();
  }
}
