// Passes simulated messages through the real wire codec, so that simulations expose its bugs too.

import type { InstallSnapshot } from '../../core/types.js';
import type { GroupId } from '../../driver/group-id.js';
import type { GroupMessage } from '../../driver/peer-transport.js';
import { DeliverRequest, SnapshotHeader } from '../../gen/robustmq/raft/v1/raft.js';
import {
  messageFromWire,
  messageToWire,
  snapshotFromWire,
  snapshotToWire,
} from '../../transport/peer-message-codec.js';

/** Encodes a frame like peer-stream.ts. */
export function encodeFrame(messages: readonly GroupMessage[]): Uint8Array {
  return DeliverRequest.encode({ messages: messages.map(messageToWire) }).finish();
}

/** Decodes a frame like grpc-peer-transport.ts. */
export function decodeFrame(frame: Uint8Array): readonly GroupMessage[] {
  return DeliverRequest.decode(frame).messages.map(messageFromWire);
}

/** Returns a snapshot message after a round trip through the codec. */
export function throughTheWire(group: GroupId, message: InstallSnapshot): InstallSnapshot {
  const bytes = SnapshotHeader.encode(snapshotToWire(group, message)).finish();
  const { from, to } = message;
  return snapshotFromWire(SnapshotHeader.decode(bytes), { from, to }).message;
}
