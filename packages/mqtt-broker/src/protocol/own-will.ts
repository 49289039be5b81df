import { ownCopy } from '@robustmq/stdx/buffer-slab-allocator';
import type { Will } from './packets.js';

/** Copies a will's buffers. They are views of the socket's read buffer and would otherwise keep all of it in memory. */
export function ownWill({ topicName, payload, qos, retain, properties }: Will): Will {
  const correlationData = properties?.correlationData && ownCopy(properties.correlationData);
  return {
    topicName,
    payload: ownCopy(payload),
    qos,
    retain,
    properties: correlationData === undefined ? properties : { ...properties, correlationData },
  };
}
