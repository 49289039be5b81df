// Mutual TLS between nodes. A peer without a certificate from the cluster's CA is rejected in the handshake.

import { type ChannelCredentials, ServerCredentials } from '@grpc/grpc-js';
import { tlsCredentials } from '@robustmq/meta-raft/client';
import type { FileInForce } from '@robustmq/stdx/certificate-expiry-warnings';
import type { AddedMember } from '@robustmq/stdx/optional-member-type';
import { loadTlsFiles } from './tls-files.js';

/** Paths of PEM files: all three, or none. */
export interface RpcTlsFiles {
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
  readonly ca?: string | undefined;
}

export interface RpcTls {
  /** Requires a client certificate. */
  readonly server: ServerCredentials;
  /** Presents this node's certificate, and verifies the server's certificate and host name. */
  readonly client: ChannelCredentials;
  /** The PEM contents, for mutual TLS on connections other than gRPC. */
  readonly pem?: AddedMember;
  /** The certificates in use, for expiry monitoring. */
  readonly files?: AddedMember;
}

/** The credentials that loadRpcTls() returns. */
export interface LoadedRpcTls extends RpcTls {
  readonly pem: { readonly cert: Buffer; readonly key: Buffer; readonly ca: Buffer };
  readonly files: readonly FileInForce[];
}

/** Returns undefined if no files are configured (plaintext). Throws CONFIG_UNREADABLE or CONFIG_INVALID. */
export async function loadRpcTls(files: RpcTlsFiles): Promise<LoadedRpcTls | undefined> {
  const { cert, key, ca } = await loadTlsFiles(files, 'grpc.tls');
  if (!cert || !key || !ca) return undefined;
  // The last argument requires a client certificate.
  const server = ServerCredentials.createSsl(ca, [{ cert_chain: cert, private_key: key }], true);
  const inForce = [
    { file: files.cert ?? '', pem: cert },
    { file: files.ca ?? '', pem: ca },
  ];
  return { server, client: tlsCredentials({ ca, key, cert }), pem: { cert, key, ca }, files: inForce };
}
