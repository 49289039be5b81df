// TLS between nodes, with certificates on both sides: who shows none that the cluster's authority has signed is refused
// in the handshake, before a byte of a call is read.

import { type ChannelCredentials, ServerCredentials } from '@grpc/grpc-js';
import { tlsCredentials } from '@robustmq/meta-raft/client';
import type { AddedMember } from '@robustmq/stdx/added-member';
import type { FileInForce } from '@robustmq/stdx/expiry-report';
import { loadTlsFiles } from './tls-files.js';

/** Paths of PEM files: all three, or none. */
export interface RpcTlsFiles {
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
  readonly ca?: string | undefined;
}

export interface RpcTls {
  /** Demands a certificate of the caller. */
  readonly server: ServerCredentials;
  /** Shows this node's certificate, and demands one of the server, for the host that is called. */
  readonly client: ChannelCredentials;
  /** The files themselves, for connections without gRPC that show and demand certificates as well. */
  readonly pem?: AddedMember;
  /** The certificates in force, which end one day. */
  readonly files?: AddedMember;
}

/** The credentials that loadRpcTls() returns. */
export interface LoadedRpcTls extends RpcTls {
  readonly pem: { readonly cert: Buffer; readonly key: Buffer; readonly ca: Buffer };
  readonly files: readonly FileInForce[];
}

/** Undefined without files: plain text. Rejects with CONFIG_UNREADABLE or CONFIG_INVALID. */
export async function loadRpcTls(files: RpcTlsFiles): Promise<LoadedRpcTls | undefined> {
  const { cert, key, ca } = await loadTlsFiles(files, 'grpc.tls');
  if (!cert || !key || !ca) return undefined;
  // A boolean of grpc-js: the client must show a certificate.
  const server = ServerCredentials.createSsl(ca, [{ cert_chain: cert, private_key: key }], true);
  const inForce = [
    { file: files.cert ?? '', pem: cert },
    { file: files.ca ?? '', pem: ca },
  ];
  return { server, client: tlsCredentials({ ca, key, cert }), pem: { cert, key, ca }, files: inForce };
}
