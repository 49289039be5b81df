import { BACKLOG } from './accept-throttle.js';
import type { ListenDeps, Listener, OpenListenerDeps } from './listener-interface.js';
import type { ResolvedListener } from './listener-options.js';
import { listenQuic } from './quic-listener.js';
import { SocketAcceptor } from './socket-acceptor.js';
import { listenTcp } from './tcp-listener.js';
import { TlsCredentials } from './tls-credentials.js';
import { TrustedAddressSet } from './trusted-address-set.js';
import { listenWebSocket } from './websocket-listener.js';
import { messageLimits } from './websocket-upgrade.js';

/**
 * Binds and listens. Errors: ADDRESS_IN_USE; INVALID_OPTION for an invalid certificate or network; PACKAGE_MISSING if
 * the QUIC package is not installed.
 */
export async function openListener(options: ResolvedListener, deps: OpenListenerDeps): Promise<Listener> {
  if (options.kind === 'quic') return await listenQuic(options, deps);
  const { kind, host, port, proxyProtocol = [], proxyCertificates: certificates = 'ignored' } = options;
  const { accept, clock, refusals, sockets, connectTimeoutMs } = deps;
  const trusted = new TrustedAddressSet(proxyProtocol);
  const isTls = kind === 'tls' || kind === 'wss';
  const credentials = isTls ? await TlsCredentials.load(options.tls, deps) : undefined;
  const common: ListenDeps = {
    host,
    port,
    backlog: BACKLOG,
    reusePort: deps.reusePort ?? false,
    exclusive: deps.exclusive === true || port === 0, // node:cluster would give all workers the same free port
    connectTimeoutMs,
    clock,
    credentials,
    refusals,
    acceptorFor: (behind, { allowHalfOpen }) =>
      new SocketAcceptor(behind, {
        sockets,
        allowance: deps.allowance,
        backpressure: deps.backpressure,
        isPortShared: common.reusePort,
        onThrottle: deps.onThrottle,
        trusted,
        certificates,
        allowHalfOpen,
        timeoutMs: connectTimeoutMs,
        clock,
        refusals,
      }),
  };
  const renewing = credentials === undefined ? {} : { renew: () => credentials.reload(), files: credentials.files };
  try {
    if (kind === 'tcp' || kind === 'tls') return { ...(await listenTcp(common, accept)), ...renewing };
    const path = (options.path ?? '/mqtt').replace(/^(?!\/)/, '/');
    const origins = options.origins && [options.origins].flat(); // JavaScript callers may pass a string
    const trustedProxies = new TrustedAddressSet(options.trustedProxies ?? []);
    const webSocket = { path, origins, trustedProxies, ...messageLimits(deps) };
    return { ...(await listenWebSocket({ ...common, ...webSocket }, accept)), ...renewing };
  } catch (error) {
    credentials?.close(); // stops watching the certificate files
    throw error;
  }
}
