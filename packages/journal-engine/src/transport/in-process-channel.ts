// Calls the journal service of the same process without a socket.
//
// The handlers and codecs are those of gRPC, so a local client has the same claims, limits and errors as a remote one.
// The events of a stream arrive in order, and never synchronously.

import { EventEmitter } from 'node:events';
import { Metadata, type MethodDefinition, type ServiceError, type StatusObject, status } from '@grpc/grpc-js';
import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import type { JournalServiceServer } from '../gen/robustmq/journal/v1/journal.js';
import { JOURNAL_SERVICE } from './grpc-service-definitions.js';
import type { DuplexCall, JournalChannel } from './journal-channel.js';
import { toRpcFailure } from './rpc-error-mapping.js';

type Failure = Partial<StatusObject>;
type Handler<Response> = (call: object, respond?: (failure: Failure | null, response: Response) => void) => void;

const NAMES = new Map<string, string>(Object.entries(JOURNAL_SERVICE).map(([name, { path }]) => [path, name]));

export function inProcessChannel(service: JournalServiceServer, clock: Clock): JournalChannel {
  const handlerOf = <Request, Response>({ path }: MethodDefinition<Request, Response>): Handler<Response> => {
    const handler = service[NAMES.get(path) ?? ''];
    assert(handler, 'the service implements every method');
    return handler as Handler<Response>; // the calls below have every member that the handlers use
  };
  return {
    isLocal: true,
    setDeadline: (timeoutMs, onExpired) => clock.setTimer(timeoutMs, onExpired),
    stream: (method, metadata) => openStream(method, metadata, handlerOf(method)),
    call: (method, given, metadata, respond) => {
      const serve = async () => {
        const request = method.requestDeserialize(method.requestSerialize(given));
        const [failure, response] = await callUnary(handlerOf(method), { request, metadata });
        if (failure) respond(serviceError(failure));
        else respond(null, method.responseDeserialize(method.responseSerialize(response)));
      };
      // Not a microtask, because a loop of cached reads must yield to the event loop.
      clock.setImmediate(() => void serve().catch((error: unknown) => respond(serviceError(toRpcFailure(error)))));
      return { cancel: () => {} }; // a handler always runs to its end
    },
    close: () => {},
  };
}

function callUnary<Response>(handler: Handler<Response>, call: object): Promise<[Failure | null, Response]> {
  return new Promise((resolve) => handler(call, (...outcome) => resolve(outcome)));
}

function openStream<Request, Response>(
  method: MethodDefinition<Request, Response>,
  metadata: Metadata,
  handler: Handler<Response>,
): DuplexCall<Request, Response> {
  const client = new EventEmitter();
  const server = new EventEmitter();
  let isOpen = true;
  const defer = (deliver: () => void): void =>
    queueMicrotask(() => {
      if (isOpen) deliver();
    });
  const close = (event: 'end' | 'error', error?: ServiceError): void =>
    defer(() => {
      isOpen = false;
      server.emit('cancelled');
      client.emit(event, error);
    });
  const fail = (failure: Failure): void => close('error', serviceError(failure));
  /** There is no backpressure, because the receiver has the message before the event loop continues. */
  const writerTo =
    <Message>(
      receiver: EventEmitter,
      serialize: (message: Message) => Buffer,
      deserialize: (bytes: Buffer) => Message,
    ) =>
    (message: Message, onAccepted?: () => void): boolean => {
      try {
        const received = deserialize(serialize(message));
        defer(() => {
          receiver.emit('data', received);
          onAccepted?.();
        });
      } catch (error) {
        fail(toRpcFailure(error));
      }
      return true;
    };
  const served = Object.assign(server.on('error', fail), {
    metadata,
    write: writerTo(client, method.responseSerialize, method.responseDeserialize),
    end: () => close('end'),
  });
  defer(() => handler(served));
  return Object.assign(client, {
    write: writerTo(server, method.requestSerialize, method.requestDeserialize),
    cancel: () => close('end'),
  });
}

function serviceError({ code = status.UNKNOWN, details = '', metadata = new Metadata() }: Failure): ServiceError {
  return Object.assign(new Error(details), { code, details, metadata });
}
