import type { Payload } from '../api-schemas/v2/index.js';

export const payloadText = ({ data, encoding, truncated }: Payload): string =>
  `${encoding === 'utf8' ? data : `0x${Buffer.from(data, 'base64').toString('hex')}`}${truncated ? '…' : ''}`;
