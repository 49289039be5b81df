import type { ListenOptions, Server as NetServer } from 'node:net';
import type { Server } from '@grpc/grpc-js';
import { assert } from '@robustmq/stdx/assert';
import { trackOwnPort } from '@robustmq/stdx/own-ports';

/**
 * Makes bindAsync() listen exclusively. Otherwise the workers of node:cluster would share the port, and a call could
 * reach any of them. grpc-js has no option for this, so its factory of HTTP/2 servers is wrapped.
 *
 * @internal
 */
export function useExclusivePorts(server: Server): void {
  const create: unknown = Reflect.get(server, 'createHttp2Server');
  assert(typeof create === 'function', 'grpc-js creates its listeners in createHttp2Server()');
  Reflect.set(server, 'createHttp2Server', (...args: unknown[]): NetServer => {
    const listener: NetServer = create.apply(server, args);
    const listen = listener.listen.bind(listener);
    trackOwnPort(listener);
    listener.on('error', () => {}); // grpc-js handles only bind errors; an accept(2) error would end the process
    return Object.assign(listener, {
      listen: (address: ListenOptions, onListening: () => void) => listen({ ...address, exclusive: true }, onListening),
    });
  });
}
