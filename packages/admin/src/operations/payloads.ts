import type { Payload } from '../api-schemas/index.js';
import { payloadOf } from '../peer-queries/message-to-json.js';

/** Converts a payload from the form that nodes exchange. */
export function fromPeerPayload({ bytes, text, hex = '', isCut }: ReturnType<typeof payloadOf>): Payload {
  if (text !== undefined) return { data: text, encoding: 'utf8', sizeBytes: bytes, truncated: isCut };
  return { data: Buffer.from(hex, 'hex').toString('base64'), encoding: 'base64', sizeBytes: bytes, truncated: isCut };
}

export const toPayload = (payload: Buffer, bytesMax?: number): Payload =>
  fromPeerPayload(payloadOf(payload, payload.length, bytesMax));
