// Builds the connection options for `pg`. If the URL has a TLS parameter, `pg` ignores its `ssl` option. So TLS
// parameters are removed from the URL and merged with the bridge's TLS files. The parameters mean the same as in `pg`
// 8.

import { Socket } from 'node:net';
import type { ClientConfig } from 'pg';
import { TCP_OPTIONS } from '../contract/tcp-options.js';
import { readTlsFiles, type TlsFiles } from '../contract/tls-files.js';

const TLS_PARAMETERS = ['ssl', 'sslmode', 'sslrootcert', 'sslcert', 'sslkey', 'uselibpqcompat'];

/** `pg` takes no options for its socket. It calls `connect(port, host)`, or `connect(path)` for a Unix socket. */
export function createSocket(): Socket {
  const socket = new Socket();
  const open = socket.connect.bind(socket);
  const connect = (port: number | string, host?: string): Socket =>
    host === undefined ? open(String(port)) : open({ ...TCP_OPTIONS, port: Number(port), host });
  return Object.assign(socket, { connect });
}

export async function connectionOptions(address: string, settings: TlsFiles): Promise<ClientConfig> {
  const url = new URL(address);
  const given = new Map(url.searchParams);
  const rootCert = given.get('sslrootcert');
  const files = {
    ca: settings.ca ?? (rootCert === 'system' ? undefined : rootCert),
    cert: settings.cert ?? given.get('sslcert'),
    key: settings.key ?? given.get('sslkey'),
  };
  const mode = given.get('sslmode') ?? given.get('ssl');
  if ([mode, rootCert, ...Object.values(files)].every((value) => value === undefined))
    return { connectionString: address };
  for (const name of TLS_PARAMETERS) url.searchParams.delete(name);
  if (mode === 'disable' || mode === '0' || mode === 'false') return { connectionString: url.href, ssl: false };
  const asLibpq = given.get('uselibpqcompat') === 'true';
  const hasCa = files.ca !== undefined;
  const checksNothing = mode === 'no-verify' || (asLibpq && (mode === 'prefer' || (mode === 'require' && !hasCa)));
  const checksNoHost = asLibpq && hasCa && (mode === 'require' || mode === 'verify-ca');
  // With `sslnegotiation=direct` in the URL, `pg` would also override `ssl`.
  const negotiation = given.get('sslnegotiation');
  url.searchParams.delete('sslnegotiation');
  return {
    connectionString: url.href,
    ...(negotiation === undefined ? {} : { sslnegotiation: negotiation }),
    ssl: {
      ...(await readTlsFiles(files)),
      ...(checksNothing ? { rejectUnauthorized: false } : {}),
      ...(checksNoHost ? { checkServerIdentity: () => undefined } : {}),
    },
  } as ClientConfig; // the `pg` types may lack sslnegotiation
}
