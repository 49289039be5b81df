// Confines the errors of @matrixai/quic to the datagram or connection that caused them. The library throws whatever it
// does not expect from an event handler or a timer, which would end the process. It has no option against that, so
// this module wraps some of its internal methods.

import type { QUICConnection, QUICServer, QUICSocket, QUICStream } from '@matrixai/quic';
import { AssertionFailure, assert } from '@robustmq/stdx/assert';

type OnError = (error: unknown) => void;
type Method = (...args: unknown[]) => unknown;

/** Starts a server whose listeners for new connections have been added. */
export async function startContained(
  server: QUICServer,
  address: { host: string; port: number },
  log: OnError,
): Promise<void> {
  const onError: OnError = (error) => {
    if (!(error instanceof AssertionFailure)) return log(error);
    queueMicrotask(() => {
      throw error; // beyond the library's handlers
    });
  };
  const socket: QUICSocket = Reflect.get(server, 'socket');
  catchRejections(socket, 'handleSocketMessage', onError);
  catchRejections(socket, 'send_', onError); // QUIC repeats a lost datagram
  on(server, 'EventError', onError);
  // No event announces a connection before its handshake.
  wrap(Reflect.get(socket, 'connectionMap'), 'set', (set) => (id, connection) => {
    containConnection(connection as QUICConnection, onError);
    return set(id, connection);
  });
  on(server, 'EventQUICServerConnection', (connection: QUICConnection) => {
    // Remove the no-op of containConnection(), and process the streams that have arrived meanwhile.
    Reflect.deleteProperty(connection, 'processStreams');
    Reflect.get(connection, 'processStreams').call(connection);
  });
  await server.start(address);
  Reflect.get(socket, 'socket').on('error', onError);
}

function containConnection(connection: QUICConnection, onError: OnError): void {
  const fail: OnError = (error) => {
    onError(error);
    void hangUp(connection);
  };
  catchRejections(connection, 'send', fail);
  on(connection, 'EventError', fail);
  on(connection, 'EventQUICConnectionStream', (stream: QUICStream) => on(stream, 'EventError', fail));
  // Process no streams until the connection is announced. The library would reset a stream that arrives with the end
  // of the handshake.
  wrap(connection, 'processStreams', () => () => {});
}

export async function hangUp(connection: QUICConnection): Promise<void> {
  try {
    await connection.stop({ isApp: true, errorCode: 0, reason: Buffer.alloc(0), force: true });
  } catch {
    // The peer has already closed the stream.
  }
}

export function on<Detail>(
  target: QUICServer | QUICConnection | QUICStream,
  type: string,
  listener: (detail: Detail) => void,
): void {
  target.addEventListener(type, (event: object) => listener(Reflect.get(event, 'detail')));
}

/** Replaces a method of this object with what `around` makes of it. */
function wrap(target: object, name: string, around: (original: Method) => Method): void {
  const original: unknown = Reflect.get(target, name);
  assert(typeof original === 'function', '@matrixai/quic must have the methods of version 2.0.9', name);
  Reflect.set(target, name, around(original.bind(target)));
}

function catchRejections(target: object, name: string, onError: OnError): void {
  wrap(target, name, (original) => async (...args) => {
    try {
      await original(...args);
    } catch (error) {
      onError(error);
    }
  });
}
