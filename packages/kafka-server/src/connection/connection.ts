// One client connection. It handles one request at a time, and starts the next only when the response has left the
// process. A client that stops reading therefore holds one response at most.

import {
  type AnyApi,
  ApiVersions,
  decodeRequest,
  decodeRequestHeader,
  ErrorCode,
  encodeResponseChunks,
  FrameSplitter,
  KafkaWireError,
  type RequestHeader,
  type ResponseInput,
  SaslAuthenticate,
  SaslHandshake,
} from '@robustmq/kafka-wire';
import type { ClientReader, ClientTransport, TransportReceiver } from '@robustmq/mqtt-broker';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { onAbort } from '@robustmq/stdx/on-abort';
import { nextTurn } from '@robustmq/stdx/pause';
import type { ApiHandler, Client, Endpoint } from '../api/handler.js';
import type { Limits } from '../api/limits.js';
import type { CloseReason, KafkaStats } from '../api/metrics.js';
import { Authentication } from './sasl.js';

export interface ConnectionDeps {
  /** By API key. */
  readonly handlers: ReadonlyMap<number, ApiHandler>;
  readonly limits: Limits;
  readonly clock: Clock;
  readonly stats: KafkaStats;
  /** Whether fetches are waiting for other clients to read their responses. */
  readonly isBudgetExhausted: () => boolean;
  readonly onClosed: (connection: KafkaConnection) => void;
}

/** The APIs that the connection serves itself, also before authentication. */
const OWN_APIS: readonly AnyApi[] = [ApiVersions, SaslHandshake, SaslAuthenticate];
/** The first bytes of a TLS handshake. */
const TLS_RECORD = Buffer.from([0x16, 0x03]);

export class KafkaConnection implements TransportReceiver {
  readonly #transport: ClientTransport;
  readonly #deps: ConnectionDeps;
  readonly #client: Client;
  readonly #authentication: Authentication;
  readonly #frames = new FrameSplitter();
  /** The client id of the latest request. Undefined until there is one. */
  #clientId: string | undefined;
  #isBusy = false;
  #timer: Timer | undefined;
  #onDrained: (() => void) | undefined;

  constructor(
    transport: ClientTransport,
    { reader, endpoint }: { reader: ClientReader; endpoint: Endpoint },
    deps: ConnectionDeps,
  ) {
    this.#transport = transport;
    this.#deps = deps;
    this.#client = { reader, endpoint, signal: reader.signal };
    this.#authentication = new Authentication(reader);
  }

  start(): void {
    const { clock, limits, onClosed } = this.#deps;
    this.#transport.open(this);
    const deadline = clock.setTimer(limits.authenticationMs, () => void this.#onAuthenticationDeadline());
    onAbort(this.#client.signal, () => {
      deadline.cancel();
      this.#timer?.cancel();
      this.#transport.destroy();
      this.onDrain();
      onClosed(this);
    });
  }

  close(): void {
    this.#client.reader.close();
  }

  onBytes(chunk: Buffer): void {
    if (this.#client.signal.aborted) return;
    if (this.#clientId === undefined && this.#frames.length === 0 && TLS_RECORD.equals(chunk.subarray(0, 2))) {
      this.#fail('malformed', 'it uses TLS, but this listener does not: connect to kafka.tls.bind');
      return;
    }
    this.#frames.push(chunk);
    // Reading continues during a request, so that a closed connection ends a long poll.
    if (this.#frames.length > 4 + this.#requestBytesMax) this.#transport.pause();
    if (!this.#isBusy) void this.#serve();
  }

  onDrain(): void {
    this.#onDrained?.();
    this.#onDrained = undefined;
  }

  onEnd(): void {
    this.close();
  }

  onClose(): void {
    this.close();
  }

  get #requestBytesMax(): number {
    const { limits } = this.#deps;
    return this.#authentication.state === 'authenticated'
      ? limits.requestBytesMax
      : limits.unauthenticatedRequestBytesMax;
  }

  /** Never rejects. */
  async #serve(): Promise<void> {
    const { clock } = this.#deps;
    this.#isBusy = true;
    try {
      for (let frame = this.#nextFrame(); frame !== undefined; frame = this.#nextFrame()) {
        this.#timer?.cancel();
        await (this.#authentication.state === 'tokens' ? this.#onToken(frame) : this.#onRequest(frame));
        this.#closeIfRefused();
        if (this.#client.signal.aborted) return;
        this.#startIdleTimer();
        if (this.#frames.length > 0) await nextTurn(clock); // pipelined requests must not delay other clients
      }
    } catch (error) {
      if (error instanceof KafkaWireError)
        this.#fail('malformed', `it did not send a valid Kafka request: ${error.message}`);
      else this.#fail('failed', errorMessage(error));
    }
    this.#isBusy = false;
    if (!this.#client.signal.aborted) this.#transport.resume();
  }

  #nextFrame(): Buffer | undefined {
    return this.#client.signal.aborted ? undefined : this.#frames.next(this.#requestBytesMax);
  }

  async #onToken(token: Buffer): Promise<void> {
    const { errorCode, authBytes } = await this.#authentication.authenticate(token);
    if (errorCode !== ErrorCode.NONE) return;
    const length = Buffer.alloc(4);
    length.writeUInt32BE(authBytes.length);
    await this.#send([Buffer.concat([length, authBytes])]);
  }

  async #onRequest(frame: Buffer): Promise<void> {
    const header = decodeRequestHeader(frame);
    const { apiKey, version } = header;
    const clientId = header.clientId ?? '';
    this.#clientId = clientId;
    if (apiKey === ApiVersions.key) return await this.#onApiVersions(header);
    const handler = this.#deps.handlers.get(apiKey);
    const api = handler?.api ?? OWN_APIS.find(({ key }) => key === apiKey);
    if (api === undefined || !supports(api, version))
      return this.#fail('unsupported', `version ${version} of ${api?.name ?? `API ${apiKey}`} is not supported`);
    if (handler !== undefined) return await this.#dispatch(handler, header, frame);
    if (api === SaslHandshake) {
      const { mechanism } = decodeRequest(SaslHandshake, frame);
      return await this.#respond(
        SaslHandshake,
        header,
        this.#authentication.handshake(mechanism, { version, clientId }),
      );
    }
    const response = await this.#authentication.authenticate(decodeRequest(SaslAuthenticate, frame).authBytes);
    if (this.#authentication.state !== 'unavailable') await this.#respond(SaslAuthenticate, header, response);
  }

  /** A client with a newer version gets the supported ones in the format of version 0, and asks again (KIP-511). */
  #onApiVersions(header: RequestHeader): Promise<void> {
    const apis = [...OWN_APIS, ...Array.from(this.#deps.handlers.values(), ({ api }) => api)];
    const apiKeys = apis.map(({ key, versions }) => ({
      apiKey: key,
      minVersion: versions[0],
      maxVersion: versions[1],
    }));
    return supports(ApiVersions, header.version)
      ? this.#respond(ApiVersions, header, { errorCode: ErrorCode.NONE, apiKeys })
      : this.#respond(ApiVersions, { ...header, version: 0 }, { errorCode: ErrorCode.UNSUPPORTED_VERSION, apiKeys });
  }

  async #dispatch(handler: ApiHandler, header: RequestHeader, frame: Buffer): Promise<void> {
    const { api } = handler;
    const clientId = header.clientId ?? '';
    if (this.#authentication.state === 'new') await this.#authentication.withoutSasl(clientId);
    else if (this.#authentication.state !== 'authenticated')
      this.#fail('refused', `it sent ${api.name} during authentication`);
    if (this.#authentication.state !== 'authenticated') return;
    const callbacks: (() => void)[] = [];
    const afterResponse = (callback: () => void): void => void callbacks.push(callback);
    try {
      const context = { client: this.#client, version: header.version, clientId, afterResponse };
      const body = await handler.handle(decodeRequest(api, frame), context);
      if (body !== undefined) await this.#respond(api, header, body);
    } finally {
      for (const callback of callbacks) callback();
    }
  }

  #respond<A extends AnyApi>(api: A, header: RequestHeader, body: ResponseInput<A>): Promise<void> {
    this.#deps.stats.countResponse(api.name, body);
    return this.#send(encodeResponseChunks(api, header, body));
  }

  /** Resolves when the bytes have left the process, or the connection has closed. */
  async #send(chunks: readonly Buffer[]): Promise<void> {
    const transport = this.#transport;
    if (this.#client.signal.aborted) return;
    transport.writeAll(chunks);
    if (transport.pendingBytes === 0) return;
    this.#watchProgress(transport.unsentBytes, 0);
    await new Promise<void>((resolve) => {
      this.#onDrained = resolve;
      transport.reportDrain?.();
    });
    this.#timer?.cancel();
  }

  #watchProgress(unsentBefore: number, stalledMs: number): void {
    const { clock, limits, isBudgetExhausted } = this.#deps;
    this.#timer = clock.setTimer(limits.stalledMs, () => {
      const { unsentBytes } = this.#transport;
      const totalMs = unsentBytes < unsentBefore ? 0 : stalledMs + limits.stalledMs;
      if (totalMs >= limits.idleMs || (totalMs > 0 && isBudgetExhausted()))
        this.#fail('stalled', 'it does not read its response');
      else this.#watchProgress(unsentBytes, totalMs);
    });
  }

  #startIdleTimer(): void {
    this.#timer = this.#deps.clock.setTimer(this.#deps.limits.idleMs, () => this.#fail('idle'));
  }

  /** Clients open connections ahead of their need, and send only ApiVersions. Those stay if they may be anonymous. */
  async #onAuthenticationDeadline(): Promise<void> {
    const { state } = this.#authentication;
    if (state === 'authenticated') return;
    if (state !== 'new' || this.#isBusy || this.#clientId === undefined)
      return this.#fail('timeout', this.#clientId === undefined ? undefined : 'it did not authenticate in time');
    this.#isBusy = true;
    const limit = this.#deps.clock.setTimer(this.#deps.limits.authenticationMs, () => this.#fail('timeout'));
    await this.#authentication.withoutSasl(this.#clientId);
    limit.cancel();
    this.#closeIfRefused();
    await this.#serve();
  }

  #closeIfRefused(): void {
    const { state } = this.#authentication;
    if (state === 'refused' || state === 'unavailable') this.#fail('refused');
  }

  /** Without `why`, nothing is logged. */
  #fail(reason: CloseReason, why?: string): void {
    const { reader, signal } = this.#client;
    if (signal.aborted) return;
    this.#deps.stats.countClosed(reason);
    if (why !== undefined) reader.reportRefused(`a Kafka client is disconnected: ${why}`);
    this.close();
  }
}

const supports = ({ versions: [min, max] }: AnyApi, version: number): boolean => version >= min && version <= max;
