// The broker's interface for a server that lets clients read streams over another protocol than MQTT.

import { OFFLINE_CLIENT } from '../access/authorizer.js';
import { type ReadScope, readsAllOf } from '../access/read-scope.js';
import { OpenSocketLimiter } from '../limits/open-socket-limiter.js';
import { refusalLog } from '../limits/refused-connection-log.js';
import type { Accept, Listener } from '../network/transport/listener-interface.js';
import { type ListenerOptions, resolveListener } from '../network/transport/listener-options.js';
import { openListener } from '../network/transport/open-listener.js';
import type { ThrottleReporter } from '../network/transport/throttle-reporter.js';
import type { PeerAddress } from '../network/transport/transport.js';
import { topicMatches } from '../protocol/topic-filter.js';
import type { StreamReader } from '../publishing/streams/stream-reader.js';
import { ClientReader, type ClientReaderDeps } from './client-reader.js';

export interface Readers {
  /** Reads streams by offset, and checks no permissions. */
  readonly streams: StreamReader;
  /** Authenticates and authorizes one client, like an MQTT client from that address. Close it with its connection. */
  open(peer: PeerAddress): ClientReader;
  /** @internal Returns whether the current access rules let `one` read every topic that `other` may read. */
  readsAllOf(one: ReadScope, other: ReadScope): boolean;
  /** @internal Returns a test for the topics that the current access rules let a client read. */
  readableBy(scope: ReadScope): (topicName: string) => boolean;
  /** @internal Returns a number that grows with each change of the permissions. */
  permissionChanges(): number;
  /** Opens listeners in this process, with TLS and the PROXY protocol. Errors: ADDRESS_IN_USE, INVALID_OPTION. */
  listen(options: ListenOptions): Promise<{ readonly all: readonly Omit<Listener, 'url'>[]; close(): Promise<void> }>;
}

interface ListenOptions {
  readonly listeners: readonly Extract<ListenerOptions, { readonly kind: 'tcp' | 'tls' }>[];
  /** The limit of these listeners together, including sockets that are still in a handshake. */
  readonly connectionsMax: number;
  /** Called for a socket that is closed because of that limit. */
  readonly onRefused: (address: string) => void;
  readonly accept: Accept;
}

interface ReadersDeps extends ClientReaderDeps {
  readonly throttling: ThrottleReporter;
}

export const createReaders = (streams: StreamReader, deps: ReadersDeps): Readers => ({
  streams,
  open: (peer) => new ClientReader(peer, deps),
  readsAllOf: (one, other) => {
    const acl = deps.connections.permissions?.acl;
    return acl === undefined || readsAllOf(acl, one, other);
  },
  readableBy: ({ clientId, username, loginPermissions, topicFilters }) => {
    const client = { ...OFFLINE_CLIENT, clientId, username, loginPermissions };
    return (topicName) =>
      topicFilters.some((filter) => topicMatches(filter, topicName)) &&
      deps.connections.permissions?.mayRead(client, topicName) !== 'deny';
  },
  permissionChanges: () => deps.connections.permissions?.changes ?? 0,
  async listen({ listeners, connectionsMax, onRefused, accept }) {
    const { clock, logger, limits, refusals, limitReporter, revocations } = deps.connections;
    const sockets = new OpenSocketLimiter(connectionsMax, onRefused);
    const all: Listener[] = [];
    const close = async (): Promise<void> => {
      const closing = all.map((listener) => listener.close());
      sockets.close();
      await Promise.all(closing);
    };
    const listenerDeps = {
      clock,
      logger,
      refusals: refusalLog(refusals, limitReporter),
      connectTimeoutMs: limits.connectTimeoutMs,
      sockets,
      onThrottle: deps.throttling.forListener('kafka'),
      exclusive: true, // a Kafka client addresses a particular node
      limitReporter,
      packetBytes: { afterConnect: 0, beforeConnect: 0 }, // only for WebSocket
    };
    try {
      for (const options of listeners) {
        const lists = revocations?.forListener();
        const take: Accept = (transport) => {
          lists?.add(transport.peer);
          accept(transport);
        };
        const ofListener = { ...listenerDeps, accept: take, onRevocationList: lists?.replace };
        all.push(await openListener(resolveListener(options, ''), ofListener));
      }
    } catch (error) {
      await close();
      throw error;
    }
    return { all, close };
  },
});
