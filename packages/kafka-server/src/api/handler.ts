// The interface through which an API is served. The server advertises exactly the APIs that have a handler.

import type { AnyApi, RequestOf, ResponseInput } from '@robustmq/kafka-wire';
import type { ClientReader } from '@robustmq/mqtt-broker';

/** Where a client has connected. */
export interface Endpoint {
  readonly listener: 'plain' | 'tls';
  /** The local address of the connection. */
  readonly host: string;
  readonly port: number;
}

/** The state that lasts as long as a connection. Its identity can key a WeakMap. */
export interface Client {
  /** The authenticated identity (`username`, `clientId`, `peer.address`) and its permissions. */
  readonly reader: ClientReader;
  readonly endpoint: Endpoint;
  /** Aborts when the connection closes. */
  readonly signal: AbortSignal;
}

export interface RequestContext {
  readonly client: Client;
  readonly version: number;
  /** The client id in the request header. */
  readonly clientId: string;
  /** Registers a function to call once the response has left the process, or the connection has closed. */
  afterResponse(callback: () => void): void;
}

export interface ApiHandler<A extends AnyApi = AnyApi> {
  readonly api: A;
  /**
   * Called for one request of a connection at a time, after authentication. The buffers in the request are views of its
   * frame. An exception closes the connection, and undefined sends no response.
   */
  handle(request: RequestOf<A>, context: RequestContext): MaybePromise<ResponseInput<A> | undefined>;
}

type MaybePromise<Value> = Value | Promise<Value>;

export const handlerOf = <A extends AnyApi>(api: A, handle: ApiHandler<A>['handle']): ApiHandler => ({ api, handle });
