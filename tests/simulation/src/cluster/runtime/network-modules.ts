// node:net, node:dns and node:http of one process. Node's own HTTP code runs on the simulated sockets.

import { EventEmitter } from 'node:events';
import http from 'node:http';
import net from 'node:net';
import tls from 'node:tls';
import { promisify } from 'node:util';
import { onAbort } from '@robustmq/stdx/on-abort';
import type { SimSocket } from '../../brokers/sim-socket.js';
import type { SimProcess } from './machine.js';
import { systemError } from './runtime.js';
import { Socket } from './socket.js';

type Listener = (...args: unknown[]) => void;
type LookupDone = (error: Error | null, address?: unknown, family?: number) => void;

interface ConnectOptions {
  readonly host?: string;
  readonly port: number | string;
  readonly timeout?: number;
  readonly allowHalfOpen?: boolean;
  readonly signal?: AbortSignal;
  readonly lookup?: (host: string, options: object, done: LookupDone) => void;
}

const LOOPBACK = '127.0.0.1';
/** Linux repeats a SYN after these times, and then gives up. */
const SYN_RETRIES_MS = [1_000, 2_000, 4_000, 8_000, 16_000, 32_000, 64_000];

/** The simulated network has one address for each machine, so the ports of the loopback address get other numbers. */
export const loopbackPort = (port: number): number => port + 2 ** 16;

const isLoopback = (ip: string): boolean => ip.startsWith('127.');

/** Replaces the methods with which a server reaches the operating system. */
function simulated<Server extends EventEmitter>(owner: SimProcess, server: Server, allowHalfOpen?: boolean) {
  const { machine, host: self } = owner;
  const { network } = machine.runtime;
  const sockets = new Set<Socket>();
  let bound: { readonly address: net.AddressInfo; readonly ports: readonly number[] } | undefined;
  const soon = (event: string, ...args: unknown[]) => {
    process.nextTick(() => server.emit(event, ...args));
    return server;
  };
  const accept = (wire: SimSocket, localPort: number, isLocal: boolean) => {
    if (bound === undefined) return wire.destroy();
    const socket = Object.assign(new Socket(owner, { allowHalfOpen }), { server });
    const [localAddress, remoteAddress] = isLocal ? [LOOPBACK, LOOPBACK] : [machine.ip, wire.peer.address];
    sockets.add(socket.once('close', () => sockets.delete(socket) && !bound && sockets.size === 0 && soon('close')));
    socket.attach(wire, { localAddress, localPort, remoteAddress, remotePort: machine.nextPort() });
    server.emit('connection', socket);
  };
  Object.defineProperty(server, 'listening', { get: () => bound !== undefined });
  return Object.assign(server, {
    listen(...args: unknown[]) {
      if (typeof args.at(-1) === 'function') server.once('listening', args.pop() as Listener);
      const given = (typeof args[0] === 'object' ? args[0] : { port: args[0], host: args[1] }) as net.ListenOptions;
      const { host = '0.0.0.0', path } = given;
      const port = given.port || machine.nextPort();
      const isAny = host === '0.0.0.0' || host === '::';
      const ports = [
        ...(isAny || isLoopback(host) ? [loopbackPort(port)] : []),
        ...(isAny || host === machine.ip ? [port] : []),
      ];
      const refuse = (code: string) => soon('error', systemError(code, 'listen', path ?? `${host}:${port}`));
      if (path !== undefined) return refuse('EOPNOTSUPP');
      if (ports.length === 0) return refuse('EADDRNOTAVAIL');
      if (!owner.isRunning || ports.some((one) => network.isListening(self, one))) return refuse('EADDRINUSE');
      bound = { address: { address: host, port, family: 'IPv4' }, ports };
      for (const one of ports) network.listen(self, one, (wire) => owner.enter(() => accept(wire, port, one !== port)));
      return soon('listening');
    },
    close(listener?: Listener) {
      if (listener) server.once('close', listener);
      for (const port of bound?.ports ?? []) network.stopListening(self, port);
      bound = undefined;
      return sockets.size === 0 ? soon('close') : server;
    },
    closeAllConnections() {
      for (const socket of sockets) socket.destroy();
    },
    closeIdleConnections() {
      for (const socket of sockets) if (!Reflect.get(socket, '_httpMessage')) socket.destroy();
    },
    address: () => bound?.address ?? null,
    ref: () => server,
    unref: () => server,
  });
}

function dnsModule(owner: SimProcess) {
  const { machine } = owner;
  const resolve = async (host: string, options?: { readonly all?: boolean }) => {
    const isLocal = host === 'localhost' || net.isIP(host) !== 0;
    const { ms, fail } = machine.lookups;
    await owner.useThread(isLocal ? 0 : ms);
    const record = machine.hosts.get(host) ?? machine.runtime.names.get(host);
    if (!isLocal && (fail || record === undefined))
      throw systemError(fail ? 'EAI_AGAIN' : 'ENOTFOUND', 'getaddrinfo', host);
    const found = { address: isLocal ? host.replace('localhost', LOOPBACK) : `10.0.0.${record}`, family: 4 };
    return options?.all ? [found] : found;
  };
  const lookup = (host: string, options: object | LookupDone, done = options as LookupDone): void =>
    void resolve(host, options as object).then(
      (found) => (Array.isArray(found) ? done(null, found) : done(null, found.address, found.family)),
      done,
    );
  Reflect.set(lookup, promisify.custom, resolve);
  return { lookup, promises: { lookup: resolve, Resolver: class {} } };
}

async function dial(owner: SimProcess, socket: Socket, ip: string, port: number): Promise<void> {
  const { machine, host: from } = owner;
  const route = isLoopback(ip)
    ? { from, to: machine.address, port: loopbackPort(port) }
    : { from, to: ip.startsWith('10.0.0.') ? Number(ip.split('.')[3]) : -1, port };
  socket.route = route;
  socket.isRejected = () => route.to !== from.id && machine.runtime.rejecting.has(route.to);
  for (const retryMs of SYN_RETRIES_MS) {
    if (socket.destroyed || !owner.isRunning) return;
    const wire = await machine.runtime.network
      .dial(socket.isRejected() ? { ...route, port: 0 } : route, 0)
      .catch(() => undefined);
    if (wire === undefined) {
      await owner.passed(retryMs, 'wire');
      continue;
    }
    return owner.enter(() => {
      if (wire === 'refused') socket.destroy(systemError('ECONNREFUSED', 'connect', `${ip}:${port}`));
      else if (socket.destroyed) wire.destroy();
      else {
        const localAddress = isLoopback(ip) ? LOOPBACK : machine.ip;
        socket.attach(wire, { localAddress, localPort: machine.nextPort(), remoteAddress: ip, remotePort: port });
        socket.emit('connect');
        socket.emit('ready');
      }
    });
  }
  socket.destroy(systemError('ETIMEDOUT', 'connect', `${ip}:${port}`));
}

export type NetModule = ReturnType<typeof networkModules>['net'];

export function networkModules(owner: SimProcess) {
  const dns = dnsModule(owner);

  function connect(options: ConnectOptions, listener?: Listener): Socket {
    const { host = 'localhost', port, timeout, signal, lookup = dns.lookup } = options;
    const socket = new Socket(owner, options).setTimeout(timeout);
    if (listener) socket.once('connect', listener);
    if (signal?.aborted) return socket.destroy(signal.reason);
    if (signal)
      socket.once(
        'close',
        onAbort(signal, () => socket.destroy(signal.reason)),
      );
    const onLookup: LookupDone = (error, ip) => {
      socket.emit('lookup', error, ip, 4, host);
      void (error ? socket.destroy(error) : dial(owner, socket, String(ip), Number(port)));
    };
    if (net.isIP(host) === 0) lookup(host, {}, onLookup);
    else void dial(owner, socket, host, Number(port));
    return socket;
  }

  function createServer(...args: unknown[]) {
    const server = new EventEmitter();
    if (typeof args.at(-1) === 'function') server.on('connection', args.pop() as Listener);
    return simulated(owner, server, (args[0] as net.ServerOpts | undefined)?.allowHalfOpen);
  }

  function createHttpServer(options: http.ServerOptions, listener?: http.RequestListener) {
    const server = http.createServer(options, listener);
    // Both read the real time: the check for slow requests, and the Date header.
    server.removeAllListeners('listening');
    server.prependListener('request', (_, response) => Object.assign(response, { sendDate: false }));
    return simulated(owner, server, true);
  }

  function request(url: string | URL, options: http.RequestOptions, listener?: Listener) {
    const createConnection = (given: object) => connect(given as ConnectOptions) as unknown as net.Socket; // a fake
    return http.request(url, { ...options, agent: undefined, createConnection }, listener);
  }

  const { isIP, isIPv4, isIPv6, BlockList, SocketAddress } = net;
  // biome-ignore lint/complexity/useArrowFunction: it is called with `new`
  const Server = function (...args: unknown[]) {
    return createServer(...args);
  };
  return {
    dns,
    net: {
      ...{ isIP, isIPv4, isIPv6, BlockList, SocketAddress },
      ...{ Socket, Server, createServer, connect, createConnection: connect },
    },
    // No simulated port has TLS, so a probe for it finds nothing.
    tls: { ...tls, connect: () => new Socket(owner, {}).destroy(systemError('ECONNRESET', 'connect', 'TLS')) },
    http: {
      STATUS_CODES: http.STATUS_CODES,
      // Each request has a connection of its own.
      Agent: class {
        destroy(): void {}
      },
      createServer: createHttpServer,
      request,
      get: (...args: Parameters<typeof request>) => request(...args).end(),
    },
  };
}
