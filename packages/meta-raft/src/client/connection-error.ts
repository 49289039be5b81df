// Why a gRPC connection could not be established.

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
