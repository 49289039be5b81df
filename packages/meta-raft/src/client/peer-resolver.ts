// Resolves the host of a gRPC channel through the shared address cache. The resolver of grpc-js starts each channel with
// a lookup, which may take longer than any connect timeout. This one has its own scheme, so that the other channels of
// an embedding application are not affected.

import type { LookupAddress } from 'node:dns';
import { isIP } from 'node:net';
import { isDeepStrictEqual } from 'node:util';
import { Channel, type ChannelCredentials, type ChannelOptions, experimental, status } from '@grpc/grpc-js';
import { peerAddresses } from '@robustmq/stdx/address-cache';
import { systemClock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { pause } from '@robustmq/stdx/pause';

const SCHEME = 'robustmq';
/** A channel that cannot connect asks again after every result. */
const RESOLVE_INTERVAL_MS = 1_000;

/** The `channelFactoryOverride` of a client. */
export function createPeerChannel(address: string, credentials: ChannelCredentials, options: ChannelOptions): Channel {
  if (hostNameOf(address) === undefined) return new Channel(address, credentials, options);
  experimental.registerResolver(SCHEME, PeerResolver);
  return new NamedChannel(address, credentials, options);
}

/** The resolvers of the open channels. */
const resolvers = new Set<PeerResolver>();
const NOT_REFUSED: readonly status[] = [status.OK, status.CANCELLED, status.DEADLINE_EXCEEDED];

/**
 * Resolves the name again after a refused call. grpc-js does that only when a connection fails, but an outdated name may
 * lead to another node, which keeps the connection open and refuses every call.
 */
class NamedChannel extends Channel {
  readonly #address: string;

  constructor(address: string, credentials: ChannelCredentials, options: ChannelOptions) {
    super(`${SCHEME}:${address}`, credentials, options);
    this.#address = address;
  }

  override createCall(...args: Parameters<Channel['createCall']>): ReturnType<Channel['createCall']> {
    const call = super.createCall(...args);
    const start = call.start.bind(call);
    call.start = (metadata, listener) =>
      start(metadata, {
        onReceiveMetadata: (received) => listener.onReceiveMetadata(received),
        onReceiveMessage: (message) => listener.onReceiveMessage(message),
        onReceiveStatus: (received) => {
          if (!NOT_REFUSED.includes(received.code))
            for (const resolver of resolvers) if (resolver.address === this.#address) resolver.updateResolution();
          listener.onReceiveStatus(received);
        },
      });
    return call;
  }
}

/** Waits for the first lookup of a host:port, so that it does not count toward a timeout. Never rejects. */
export async function awaitAddress(address: string): Promise<void> {
  const host = hostNameOf(address);
  if (host !== undefined) await peerAddresses.resolve(host).catch(() => {}); // the call reports the failure
}

function hostNameOf(address: string): string | undefined {
  const host = /^([^:/]+):\d+$/.exec(address)?.[1];
  return host === undefined || isIP(host) ? undefined : host;
}

class PeerResolver implements experimental.Resolver {
  readonly address: string;
  readonly #listener: experimental.ResolverListener;
  #running: AbortController | undefined;
  #isRequested = false;

  constructor(target: experimental.GrpcUri, listener: experimental.ResolverListener) {
    this.address = target.path;
    this.#listener = listener;
  }

  static getDefaultAuthority(target: experimental.GrpcUri): string {
    return target.path;
  }

  updateResolution(): void {
    resolvers.add(this);
    this.#isRequested = true;
    if (this.#running) return;
    this.#running = new AbortController();
    void this.#run(this.#running.signal);
  }

  /** grpc-js also destroys the resolver of an idle channel, and uses it again later. */
  destroy(): void {
    resolvers.delete(this);
    this.#running?.abort();
    this.#running = undefined;
  }

  async #run(signal: AbortSignal): Promise<void> {
    while (this.#isRequested) {
      this.#isRequested = false;
      await this.#resolve(signal);
      await pause(systemClock, RESOLVE_INTERVAL_MS, signal);
      if (signal.aborted) return;
    }
    this.#running = undefined;
  }

  async #resolve(signal: AbortSignal): Promise<void> {
    const [host = '', port] = this.address.split(':');
    const report = (found: readonly LookupAddress[]): void => {
      const endpoints = found.map(({ address }) => ({ addresses: [{ host: address, port: Number(port) }] }));
      if (!signal.aborted) this.#listener(experimental.statusOrFromValue(endpoints), {}, null, '');
    };
    try {
      const known = await peerAddresses.resolve(host);
      report(known);
      // An attempt at an outdated address may hang instead of failing, and the channel would not ask again.
      const current = await peerAddresses.refreshed(host);
      if (current && !isDeepStrictEqual(current, known)) report(current);
    } catch (error) {
      if (signal.aborted) return;
      this.#isRequested = true;
      const details = `Name resolution failed for ${this.address}: ${errorMessage(error)}`;
      this.#listener(experimental.statusOrFromError({ code: status.UNAVAILABLE, details }), {}, null, '');
    }
  }
}
