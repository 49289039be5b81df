// Detects non-MQTT protocols on an MQTT port, so that the log can explain the misconfiguration.

const PROXY =
  'it sends a header of the PROXY protocol: add the address of the load balancer to proxy_protocol of this listener';
const HTTP = 'it speaks HTTP or WebSocket, and this port is for plain MQTT: use the port of the ws or wss listener';

/** Enough for every signature below. */
const START_BYTES = 16;

/**
 * Identifies the protocol from a connection's first bytes and suggests a fix. Returns undefined for an unknown
 * protocol.
 */
export function foreignProtocolOf(
  bytes: Buffer,
): { readonly kind: 'proxy' | 'http'; readonly why: string } | undefined {
  const start = bytes.toString('latin1', 0, START_BYTES);
  if (start.startsWith('PROXY ') || start.startsWith('\r\n\r\n\0\r\nQUIT\n')) return { kind: 'proxy', why: PROXY };
  return /^(GET|HEAD|POST|PUT|OPTIONS|PRI) /.test(start) ? { kind: 'http', why: HTTP } : undefined;
}

/** The first byte of a TLS handshake. */
export const TLS_HANDSHAKE = 0x16;

/** The start of a TLS handshake (0x16 0x03) parses as a CONNECT with these flags and an impossibly short length. */
export const TLS_HELLO = { flags: 6, bytes: 3 } as const;
