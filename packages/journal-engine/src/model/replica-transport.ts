// The interface through which a writer, a recovering node and the auditor access replicas on other nodes. A transport
// only carries bytes: it has no replication logic or state, and never retries. The implementations are gRPC
// (transport/) and the simulated network (testing/).
//
// There are two kinds of traffic:
//
//   push   One stream per pair of sending node and target disk. Batches go one way and cumulative acknowledgements
//          the other. A message carries frames of many segments, up to PUSH_MESSAGE_BYTES_MAX. Batches are sent
//          as raw bytes, exactly as they are stored in the WAL.
//   call   One request and one response: fence, copy, read, close, fetch, verify. Never on the append path.
//
// An implementation guarantees:
//   - A message arrives completely or not at all. The receiver verifies the checksums again before storing it.
//   - On a push stream, messages and responses arrive in order and at most once. If that is impossible, the stream
//     ends: receiver.ended() is called once, and nothing follows it.
//   - call() always settles: with the response, or with UNAVAILABLE after a lost connection or timeoutMs without
//     progress. The outcome is then unknown. The transport never sends a request twice.
//   - The transport passes `to` on unchanged. If the node no longer has that disk, its ReplicaService responds
//     `unknown`.
//   - `PushStream.bufferedBytes` counts accepted bytes that have not left the process, so that the writer can enforce
//     its per-follower budget. Accepted data is dropped only by ending the stream.

import type { Replica, SegmentRecord } from './meta-records.js';

/**
 * Maximum bytes of batches per message, unless a single batch is larger. A receiver must accept a batch of 64 MiB plus
 * its header.
 */
export const PUSH_MESSAGE_BYTES_MAX = 1024 * 1024;

/** Identifies a segment across all nodes. */
export interface SegmentKey {
  readonly shardUid: number;
  readonly epoch: number;
}

/** Consecutive batches of one segment. */
export interface PushFrame extends SegmentKey {
  /**
   * The sender's epoch. The segment's writer sends the segment's epoch. A node that is taking the shard over sends a
   * higher one.
   */
  readonly writerEpoch: number;
  /** The bytes of the segment that the writer knows to be committed. */
  readonly committedBytes: number;
  /** Complete batches (batch/batch-format.ts). Empty if the frame only updates `committedBytes`. */
  readonly batches: readonly Buffer[];
}

export type PushReply = SegmentKey &
  (
    | {
        /** A cumulative acknowledgement: the first `bytes` bytes of the segment are durable on the disk. */
        readonly kind: 'durable';
        readonly bytes: number;
      }
    | {
        /**
         * The frame was rejected. `fenced` is final for this writer. For other reasons, the writer may resend from
         * `bytes`.
         */
        readonly kind: 'refused';
        readonly reason: RefusalReason;
        readonly bytes: number;
      }
  );

/**
 *   fenced   a higher epoch has fenced the segment, so the sender is no longer its writer
 *   gap      the batch does not start at the replica's end (`bytes`), so earlier batches were lost
 *   busy     a budget is exhausted or the disk is full; nothing was stored
 *   unknown  the disk is not the addressed one, or the segment was removed
 *   invalid  a checksum does not match; nothing was stored
 */
export type RefusalReason = 'fenced' | 'gap' | 'busy' | 'unknown' | 'invalid';

/** The sending side of a push stream. */
export interface PushStream {
  /**
   * Sends one message. Never throws, and does nothing after the stream has ended. The caller must not modify the frames
   * or their buffers afterwards.
   */
  send(frames: readonly PushFrame[]): void;
  /** Bytes accepted but not yet passed to the network. */
  readonly bufferedBytes: number;
  /** How long the oldest of those bytes have waited, in milliseconds. @internal */
  readonly delayMs?: number;
  /** Ends the stream without calling receiver.ended(). */
  close(): void;
}

/** Receives the responses on a push stream. Never called synchronously from send(). */
export interface PushReceiver {
  answered(answers: readonly PushReply[]): void;
  /** Called while a message is arriving at a disk that is not behind. @internal */
  progressed?(): void;
  /** Called when the stream has ended. In-flight messages may or may not have arrived, and the writer reconnects. */
  ended(reason: unknown): void;
}

/** The receiving side of a push stream. */
export interface PushSink {
  receive(frames: readonly PushFrame[]): void;
  /** Called when the peer has closed the stream or the connection broke. Later responses are discarded. */
  ended(): void;
}

export type ReplicaRequest =
  /**
   * Fences a segment against writers with an epoch below `writerEpoch`. A disk that does not have the segment creates
   * an empty, fenced replica. The response is sent once the fence is durable.
   */
  | ({ readonly kind: 'fence'; readonly writerEpoch: number; readonly baseOffset: number } & SegmentKey)
  /** Appends batches on behalf of a recovering node, like a push. The response is sent once they are durable. */
  | ({ readonly kind: 'copy'; readonly writerEpoch: number; readonly batches: readonly Buffer[] } & SegmentKey)
  /** Reads durable batches of a segment. */
  | ({
      readonly kind: 'read';
      readonly generation: number;
      readonly from: ReadStart;
      /** Maximum response size in bytes. At least one batch is returned, whatever its size. */
      readonly maxBytes: number;
    } & SegmentKey)
  /**
   * A hint that the segment is closed in the metadata and `record` is final. A lost hint only costs the replica some
   * memory.
   */
  | { readonly kind: 'close'; readonly shardUid: number; readonly record: SegmentRecord }
  /**
   * Copies a closed segment from another disk and verifies it against the record. The response is sent once it is
   * durable.
   */
  | { readonly kind: 'fetch'; readonly shardUid: number; readonly record: SegmentRecord; readonly source: Replica }
  /** Asks the segment's writer to roll it, because the sender's replica is incomplete. */
  | ({ readonly kind: 'roll' } & SegmentKey)
  /** Reads a closed segment completely and verifies it against the record. */
  | { readonly kind: 'verify'; readonly shardUid: number; readonly record: SegmentRecord };

export type ReadStart =
  /** Starts at the batch at this byte position. */
  | { readonly position: number }
  /** Starts at the batch that contains this offset, or at the next batch. */
  | { readonly offset: number }
  /** Starts at the first batch appended at or after this time. */
  | { readonly timestampMs: number };

/** The response of a fenced replica. All fields describe durable state. */
export interface Vote {
  readonly kind: 'vote';
  readonly bytes: number;
  readonly endOffset: number;
  /** The digest of all batch headers; see extendDigest(). */
  readonly digest: number;
  /** The committed bytes as last reported by the writer. */
  readonly committedBytes: number;
  readonly firstTimestampMs?: number;
  readonly lastTimestampMs: number;
}

export type ReplicaReply =
  | Vote
  /** The replica is already fenced by a higher epoch, so the requester has been superseded. */
  | { readonly kind: 'higher-epoch'; readonly fencedEpoch: number }
  /** The disk is not the addressed one, or does not have the segment. Never counts as a vote. */
  | { readonly kind: 'unknown' }
  /**
   * Previously durable bytes are unreadable or may be missing. Never counts as a vote for a shorter end. `prefix`
   * describes an intact replica that may have been longer.
   */
  | { readonly kind: 'corrupt'; readonly prefix?: Vote }
  /** copy: the first `bytes` bytes are durable. */
  | { readonly kind: 'durable'; readonly bytes: number }
  | { readonly kind: 'refused'; readonly reason: RefusalReason; readonly bytes: number }
  /** read: consecutive complete batches starting at `position`. `bytes` is the replica's size. */
  | { readonly kind: 'batches'; readonly batches: Buffer; readonly position: number; readonly bytes: number }
  /**
   * read: the start is beyond the replica's durable size (`bytes`). This is not the log end, so try another replica.
   */
  | { readonly kind: 'not-yet'; readonly bytes: number }
  /** close, fetch, roll, verify: success. */
  | { readonly kind: 'done' }
  /** The request failed and guarantees nothing. `reason` is a human-readable message. */
  | { readonly kind: 'failed'; readonly reason: string };

/** Serves requests and pushes from other nodes. Called by the transport. */
export interface ReplicaService {
  /** Handles a request for the disk `to`. Never rejects. */
  handle(to: Replica, request: ReplicaRequest): Promise<ReplicaReply>;
  /** Accepts a push stream from a peer. `answer` sends responses and may be called at any time. */
  accept(to: Replica, answer: (answers: readonly PushReply[]) => void): PushSink;
}

export interface ReplicaTransport {
  /** Overrides PUSH_MESSAGE_BYTES_MAX for a transport with a lower limit. */
  readonly messageBytes?: number;
  /**
   * Registers the service for this node's replicas. Called once before anything is sent, and with undefined to
   * unregister.
   */
  serve(service: ReplicaService | undefined): void;
  /** Sends one request. Throws JournalError UNAVAILABLE if there is no response. */
  call(to: Replica, request: ReplicaRequest, options: { readonly timeoutMs: number }): Promise<ReplicaReply>;
  /**
   * Opens a stream to one disk and returns immediately. Messages are buffered until it is connected. A failed
   * connection attempt ends the stream.
   */
  connect(to: Replica, receiver: PushReceiver): PushStream;
  /**
   * Returns whether the node's registered port is closed, which means that its process has exited. Returns false if
   * unknown.
   */
  isDown?(node: number): Promise<boolean>;
  close(): Promise<void>;
}

/** The transport of a standalone journal, which has no peers. */
export const noPeers: ReplicaTransport = {
  serve: () => {},
  call: async () => ({ kind: 'unknown' }),
  connect: () => ({ send: () => {}, bufferedBytes: 0, close: () => {} }),
  close: async () => {},
};
