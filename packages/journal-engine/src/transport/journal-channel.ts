// The interface through which a client calls one journal node.

import type { Metadata, MethodDefinition, ServiceError } from '@grpc/grpc-js';
import type { Timer } from '@robustmq/stdx/clock';

/** The client's end of a stream: a subset of ClientDuplexStream. */
export interface DuplexCall<Request, Response> {
  write(request: Request, taken: () => void): boolean;
  cancel(): void;
  on(event: 'data', listener: (response: Response) => void): unknown;
  on(event: 'metadata', listener: (metadata: Metadata) => void): unknown;
  on(event: 'error', listener: (failure: ServiceError) => void): unknown;
  on(event: 'end', listener: () => void): unknown;
}

/** `one response`: the stream carries the slices of one response, and then ends. */
export type StreamKind = 'long-lived' | 'one response';

export type CallResponder<Response> = (failure: ServiceError | null, response?: Response) => void;

export interface JournalChannel {
  /** Whether the node runs in this process. */
  readonly isLocal: boolean;
  stream<Request, Response>(
    method: MethodDefinition<Request, Response>,
    metadata: Metadata,
    kind?: StreamKind,
  ): DuplexCall<Request, Response>;
  /** Never calls `respond` synchronously. */
  call<Request, Response>(
    method: MethodDefinition<Request, Response>,
    request: Request,
    metadata: Metadata,
    respond: CallResponder<Response>,
  ): { cancel(): void };
  /** Like a timer, but starts again whenever a part of a response arrives. */
  setDeadline(timeoutMs: number, onExpired: () => void): Timer;
  close(): void;
}

/** A journal node in this process. */
export interface LocalJournal {
  readonly node: number;
  readonly channel: JournalChannel;
}
