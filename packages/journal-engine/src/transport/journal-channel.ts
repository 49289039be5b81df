// The interface through which a client calls one journal node, and its gRPC implementation.

import type { Client, Metadata, MethodDefinition, ServiceError } from '@grpc/grpc-js';

/** The client's end of a stream: a subset of ClientDuplexStream. */
export interface DuplexCall<Request, Response> {
  write(request: Request, taken: () => void): boolean;
  cancel(): void;
  on(event: 'data', listener: (response: Response) => void): unknown;
  on(event: 'metadata', listener: (metadata: Metadata) => void): unknown;
  on(event: 'error', listener: (failure: ServiceError) => void): unknown;
  on(event: 'end', listener: () => void): unknown;
}

export interface JournalChannel {
  stream<Request, Response>(
    method: MethodDefinition<Request, Response>,
    metadata: Metadata,
  ): DuplexCall<Request, Response>;
  /** Never calls `respond` synchronously. */
  call<Request, Response>(
    method: MethodDefinition<Request, Response>,
    request: Request,
    metadata: Metadata,
    respond: (failure: ServiceError | null, response?: Response) => void,
  ): { cancel(): void };
  close(): void;
}

/** A journal node in this process. */
export interface LocalJournal {
  readonly node: number;
  readonly channel: JournalChannel;
}

export function grpcChannel(client: Client): JournalChannel {
  return {
    stream: ({ path, requestSerialize, responseDeserialize }, metadata) =>
      client.makeBidiStreamRequest(path, requestSerialize, responseDeserialize, metadata),
    call: ({ path, requestSerialize, responseDeserialize }, request, metadata, respond) =>
      client.makeUnaryRequest(path, requestSerialize, responseDeserialize, request, metadata, respond),
    close: () => client.close(),
  };
}
