// Opens the transport to a broker: mqtt://, mqtts://, ws:// or wss://. Certificate files are read for each connection,
// so that a renewed certificate applies from the next one.

import type { Duplex } from 'node:stream';
import { type DialOptions, dialSocket as dialAddress, dialUrl, isMqttUrl } from '@robustmq/mqtt-broker/client/internal';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { maskUrl } from '@robustmq/stdx/url-secrets';
import { TCP_OPTIONS } from '../contract/tcp-options.js';
import { readTlsFiles, type TlsFiles } from '../contract/tls-files.js';
import { BridgeError } from '../errors.js';
import { expectServerName, serverNameAdvice } from './server-name.js';

export interface TlsOptions extends TlsFiles {
  /** The ALPN protocol name for mqtts. */
  readonly alpn?: string | undefined;
  /** The name that a broker's certificate must have. Default: the host in the URL. */
  readonly serverName?: string | undefined;
}

export type Dial = (url: string, files: TlsOptions) => Promise<Duplex>;

/** Whether the URL has an MQTT scheme. Throws INVALID_URL if it cannot be parsed. */
export function isBrokerUrl(url: string): boolean {
  return isMqttUrl(parse(url));
}

function parse(url: string): URL {
  const parsed = URL.canParse(url) ? new URL(url) : undefined;
  const shown = JSON.stringify(maskUrl(url));
  // If a password contains `#`, `/` or `?`, the URL is unparsable or its username is parsed as the host.
  const isCutShort = parsed === undefined || parsed.hostname === '' || hasStrayAt(parsed);
  if (parsed?.password || (isCutShort && /:(?!\/\/).*@/s.test(url)))
    throw new BridgeError(
      'INVALID_URL',
      `${shown} contains a password: use the username and password settings instead`,
    );
  if (parsed === undefined || parsed.hostname === '')
    throw new BridgeError('INVALID_URL', `${shown} is not a valid URL: use the form mqtts://mqtt.example.com`);
  return parsed;
}

/**
 * Whether the URL has an unexpected `@`. It is legal in the path and query of a web URL, and in database parameters.
 */
function hasStrayAt({ protocol, pathname, search, hash }: URL): boolean {
  if (/^(http|ws)s?:$/.test(protocol)) return hash.includes('@');
  return `${pathname}${search.replace(/=[^&]*/g, '')}${hash}`.includes('@');
}

/** Errors: UNREACHED, INVALID_URL. */
export const dial: Dial = async (text, files) => {
  const url = parse(text);
  const { protocol } = url;
  const tls = protocol === 'mqtts:' ? files : protocol === 'wss:' ? { ...files, alpn: undefined } : undefined;
  const expected = files.serverName === undefined ? undefined : expectServerName(files.serverName);
  return await open(
    tls,
    (options) => dialUrl(url, { ...options, tls: { ...options.tls, ...expected } }),
    serverNameAdvice,
  );
};

/** Opens a TCP connection, with TLS if `tls` is set. Errors: UNREACHED. */
export function dialSocket(
  address: { readonly host: string; readonly port: number },
  tls: TlsOptions | undefined,
): Promise<Duplex> {
  return open(tls, (options) => dialAddress(address, options));
}

async function open(
  files: TlsOptions | undefined,
  act: (options: DialOptions) => Promise<Duplex>,
  adviceFor?: (error: unknown) => string | undefined,
): Promise<Duplex> {
  try {
    const tls = files && { ...(await readTlsFiles(files)), ...(files.alpn && { ALPNProtocols: [files.alpn] }) };
    return await act({ ...TCP_OPTIONS, tls });
  } catch (error) {
    const advice = adviceFor?.(error);
    throw new BridgeError('UNREACHED', advice ? `${errorMessage(error).trim()}; ${advice}` : errorMessage(error), {
      cause: error,
    });
  }
}
