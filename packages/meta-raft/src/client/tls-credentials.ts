// TLS credentials for servers that are addressed by host name or by IP address.
//
// grpc-js uses every channel's host as the TLS server name (SNI). RFC 6066, section 3, forbids IP addresses there: Node
// warns about them, and Node 26 and later refuse to connect. For an IP address we therefore open the TLS connection
// ourselves, send no server name, and verify the certificate against the address.

import { isIP, type Socket } from 'node:net';
import { type ConnectionOptions, connect, createSecureContext, type SecureContext } from 'node:tls';
import { CallCredentials, ChannelCredentials, experimental } from '@grpc/grpc-js';
import { check } from '../errors.js';
import { checkOptions } from './option-types.js';

export interface TlsFiles {
  /** Trusted CA certificates in PEM format. Defaults to Node's trust store. */
  readonly ca?: Buffer | undefined;
  /** The client certificate; none by default. */
  readonly cert?: Buffer | undefined;
  /** The private key of `cert`; none by default. */
  readonly key?: Buffer | undefined;
}

/** Creates channel credentials. Errors: INVALID_ARGUMENT, and Node's error if a certificate is unusable. */
export function tlsCredentials(files: TlsFiles): ChannelCredentials {
  check.known('tls', files, ['ca', 'cert', 'key']);
  const { ca, cert, key } = checkOptions('files', files, { optional: ['ca', 'cert', 'key'] });
  const context = createSecureContext({ ca, cert, key });
  const toNames = ChannelCredentials.createSsl(ca ?? null, key ?? null, cert ?? null);
  return new TlsCredentials(() => ({ secureContext: context }), toNames);
}

/** Creates credentials that call `context` for each new connection. @internal */
export function renewableTlsCredentials(
  context: () => SecureContext,
  { checksHostName, onSocket }: { readonly checksHostName: boolean; readonly onSocket: (socket: Socket) => void },
): ChannelCredentials {
  const anyName = checksHostName ? {} : { checkServerIdentity: () => undefined };
  return new TlsCredentials(() => ({ secureContext: context(), ...anyName }), undefined, onSocket);
}

/** Creates credentials whose connections wait for the derivation. Whoever has the secret could sign any host name. */
export function derivedTlsCredentials(certificates: Promise<TlsFiles>): ChannelCredentials {
  return new TlsCredentials(async () => ({ ...(await certificates), checkServerIdentity: () => undefined }), undefined);
}

type OptionsSource = () => ConnectionOptions | Promise<ConnectionOptions>;

class TlsCredentials extends ChannelCredentials {
  readonly #options: OptionsSource;
  readonly #toNames: ChannelCredentials | undefined;
  readonly #onSocket: ((socket: Socket) => void) | undefined;

  constructor(options: OptionsSource, toNames: ChannelCredentials | undefined, onSocket?: (socket: Socket) => void) {
    super();
    this.#options = options;
    this.#toNames = toNames;
    this.#onSocket = onSocket;
  }

  override _isSecure(): boolean {
    return true;
  }

  override _equals(other: ChannelCredentials): boolean {
    return this === other;
  }

  override _createSecureConnector(
    ...[target, options, ofCalls]: Parameters<ChannelCredentials['_createSecureConnector']>
  ): experimental.SecureConnector {
    const host = experimental.splitHostPort(target.path)?.host ?? '';
    const servername = isIP(host) === 0 ? host.replace(/\.$/, '') : '';
    if (servername !== '' && this.#toNames) return this.#toNames._createSecureConnector(target, options, ofCalls);
    return {
      connect: async (socket) => {
        this.#onSocket?.(socket);
        return await connectSecurely({ ...(await this.#options()), socket, host, servername });
      },
      waitForReady: async () => void (await this.#options()), // grpc-js opens the socket afterwards
      getCallCredentials: () => ofCalls ?? CallCredentials.createEmpty(),
      destroy: () => {},
    };
  }
}

function connectSecurely(options: ConnectionOptions): Promise<experimental.SecureConnectResult> {
  return new Promise((resolve, reject) => {
    const secured = connect({ ...options, ALPNProtocols: ['h2'] }, () => resolve({ socket: secured, secure: true }));
    secured.on('error', reject); // includes a certificate that does not match the address
  });
}
