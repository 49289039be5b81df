// What clients are told about the cluster: its brokers, and the partitions of each topic.

import { HASH32_START, hash32Step } from '@robustmq/stdx/hash32';
import type { Endpoint } from './handler.js';

export interface AdvertisedAddress {
  readonly host: string;
  readonly port: number;
}

export interface KafkaBroker extends AdvertisedAddress {
  readonly nodeId: number;
}

export interface ClusterView {
  partitionsOf(stream: string): number;
  /** The brokers as a client of this endpoint reaches them. Never empty. */
  brokers(endpoint: Endpoint): readonly KafkaBroker[];
  /** Returns the id of the broker that a client should ask about a topic or group. Every broker can answer. */
  leaderOf(name: string, endpoint: Endpoint): number;
}

/** Hashes the UTF-8 bytes of an MQTT topic. Committed offsets depend on this hash, so it must never change. */
export function topicHash(bytes: Buffer, start = 0, end = bytes.length): number {
  let hash = HASH32_START;
  for (let i = start; i < end; i++) hash = hash32Step(hash, bytes[i] as number);
  // The low bits of FNV-1a depend only on the low bits of each byte, so the high bits are folded in.
  return (hash ^ (hash >>> 16)) >>> 0;
}

export const partitionOf = (topicName: string, partitions: number): number =>
  topicHash(Buffer.from(topicName)) % partitions;
