// The driver's interface to the peer network.
//
// A transport may lose, delay, duplicate and reorder messages, but never corrupts or forges them. A received message
// comes from the node that it names, in the same cluster, authenticated by the shared secret or a certificate. A
// transport never blocks or retries. It drops and reports messages that overflow its queue. A received payload does not
// share memory with a reusable buffer.

import type { InstallSnapshot, Message, NodeId } from '../core/types.js';
import type { GroupId } from './group-id.js';
import type { StateSnapshot } from './state-machine-interface.js';

export interface GroupMessage {
  readonly group: GroupId;
  readonly message: Message;
}

/** The driver's callbacks for the transport. They only enqueue, return immediately and never throw. */
export interface PeerReceiver {
  /** Receives the messages of one frame. */
  receive(messages: readonly GroupMessage[]): void;
  /**
   * Receives a snapshot stream. Resolves when the snapshot is complete or not needed, and rejects otherwise. The
   * sender's sendSnapshot() settles the same way.
   */
  receiveSnapshot(group: GroupId, message: InstallSnapshot, chunks: AsyncIterable<Buffer>): Promise<void>;
  /** Called when a member reports that this node was removed from the cluster. */
  removed(by: NodeId): void;
  /** Called when an established connection breaks. */
  disconnected(peer: NodeId): void;
  /** Called when connecting fails, or messages to the peer were dropped. */
  unreachable(peer: NodeId): void;
}

export interface PeerTransport {
  /** Starts the transport. Call it once, before sending. Messages that arrive earlier are dropped. */
  start(receiver: PeerReceiver): void;
  /**
   * Replaces the set of peers and their addresses (host:port). `retired` nodes are rejected and notified of their
   * removal.
   */
  setPeers(peers: ReadonlyMap<NodeId, string>, retired?: readonly NodeId[]): void;
  /**
   * Returns the address at which the peer is connected, which may differ from the one in setPeers(). Undefined while it
   * is unreachable. Absent in transports without addresses.
   */
  addressOf?(peer: NodeId): string | undefined;
  /** Sends one turn's messages to the peer, in one frame if they fit. */
  send(to: NodeId, messages: readonly GroupMessage[]): void;
  /**
   * Streams a snapshot on a dedicated connection. Resolves when the receiver has all of it. Rejects on failure or after
   * the transport's idle timeout. Does not release the snapshot.
   */
  sendSnapshot(group: GroupId, message: InstallSnapshot, snapshot: StateSnapshot): Promise<void>;
  close(): Promise<void>;
}
