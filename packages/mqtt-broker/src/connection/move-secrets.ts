import { ownCopy } from '@robustmq/stdx/buffer-slab-allocator';
import type { ClientTransport } from '../network/transport/transport.js';
import type { Properties } from '../protocol/packets.js';

interface WithSecrets {
  readonly password?: Buffer | undefined;
  readonly properties?: Properties | undefined;
}

/**
 * Moves the secrets of a CONNECT or AUTH out of the read buffer, which is pooled and may live as long as any message in
 * it. The copies are not erased, because an application's handler may keep them.
 */
export function moveSecrets<Packet extends WithSecrets>(packet: Packet, kind: ClientTransport['kind']): Packet {
  const { password, properties } = packet;
  const data = properties?.authenticationData;
  // The buffers of a memory stream belong to the application, which may send them again.
  if (kind === 'memory' || (password === undefined && data === undefined)) return packet;
  return {
    ...packet,
    ...(password && { password: move(password) }),
    ...(data && { properties: { ...properties, authenticationData: move(data) } }),
  };
}

function move(secret: Buffer): Buffer {
  const copy = ownCopy(secret);
  secret.fill(0);
  return copy;
}
