// Why a gRPC connection could not be established.

import { CodedError } from '@robustmq/stdx/coded-error';

/** grpc-js texts for a call that never got a connection, and so cannot have reached a server. */
export const NEVER_SENT = 'No connection established';
export const NEVER_PICKED = /waiting for (LB pick|name resolution)/i;

/** Begins the reason for such a call. Commands match these words in the responses of the API. */
export const NO_CONNECTION = 'no connection';

interface ConnectionError {
  readonly kind: 'certificate' | 'plaintext' | 'closed' | 'network';
  readonly reason: string;
}

/** Classifies the last connection error, which grpc-js reports only as text. */
export function parseConnectionError(details: string): ConnectionError {
  const [, detail = ''] = /Last error: (?:Error: )?([\s\S]*?)\. Resolution note/.exec(details) ?? [];
  // Only the last part of an OpenSSL error line gives the reason.
  const reason = /SSL routines:[^:]*:([^:]*):/.exec(detail)?.[1] ?? detail;
  if (/certificate|\bTLS\b|\bSSL\b|altname/i.test(reason)) return { kind: 'certificate', reason };
  // OpenSSL's errors for a plaintext response, before and from version 3.2.
  if (/wrong version number|packet length too long/.test(reason)) return { kind: 'plaintext', reason };
  return { kind: reason.startsWith('Failed to connect') ? 'closed' : 'network', reason };
}

/** Whether one side has refused the certificate of the other. */
export function isCertificateFailure(details: string): boolean {
  const { kind, reason } = parseConnectionError(details);
  // Node mentions TLS also if a server stops during the handshake.
  return kind === 'certificate' && !reason.includes('socket disconnected');
}

/** Whether the error was caused by a gRPC call of this process that never got a connection. */
export function neverConnected(error: Error): boolean {
  const details = rpcDetailsOf(error);
  return details.startsWith(NEVER_SENT) || NEVER_PICKED.test(details);
}

export function rpcDetailsOf({ cause }: Error): string {
  if (cause instanceof CodedError) return rpcDetailsOf(cause);
  const { details }: { readonly details?: unknown } = cause ?? {};
  return typeof details === 'string' ? details : '';
}
