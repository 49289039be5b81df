import type { BridgeSessions } from '@robustmq/mqtt-broker/client/internal';

/** Records QoS 1 and 2 messages that the bridge has neither forwarded nor stored as dead letters. */
export type OnDiscarded = (why: Parameters<NonNullable<BridgeSessions['onDiscarded']>>[1], messages: number) => void;

/** The counters of a bridge since the process started. */
export interface BridgeStats {
  /** Messages that the target has acknowledged. */
  sent: number;
  /** Messages that were resent because they were not acknowledged. */
  repeated: number;
  /** Those of `sent` that the target has skipped, because it already had them. */
  duplicates: number;
  /** Messages that the local broker has accepted from the remote broker. */
  received: number;
  /** Messages that `when`, `changed` or `decode` has left out. */
  skipped: number;
  /** How often `changed` has forgotten all values, because it had too many. */
  changeResets: number;
  /** Messages that the bridge, the target or the local broker rejected. They are stored under `$refused/`. */
  refused: number;
  /** Messages dropped because they were older than `max_age`. */
  tooOld: number;
  /** Messages dropped because their Message Expiry Interval passed while they waited in the bridge. */
  expired: number;
  /** Messages dropped by loop detection. */
  looped: number;
  /** The time of the target's last acknowledgement, on the bridge's clock; undefined if there was none. */
  acknowledgedAtMs: number | undefined;
}

export const newBridgeStats = (): BridgeStats => ({
  sent: 0,
  repeated: 0,
  duplicates: 0,
  received: 0,
  skipped: 0,
  changeResets: 0,
  refused: 0,
  tooOld: 0,
  expired: 0,
  looped: 0,
  acknowledgedAtMs: undefined,
});

/** What the target lacks besides the queue, and the lag therefore does not show. */
export interface BridgeShortfall {
  /** QoS 0 messages that wait in the memory of an MQTT bridge. Undefined for other targets. */
  readonly waitingQos0Messages: number | undefined;
  /** QoS 0 messages that were dropped because the target was too slow, or that waited when the connection ended. */
  readonly droppedQos0Messages: number;
  /** The topics that the retained sync omits, because the connection closes when they are sent. */
  readonly skippedRetainedTopics: readonly string[];
}

/** Why a bridge does not deliver, and when it tries again. */
export interface Stall {
  /** `held`: the target refuses the connection or every message, which suggests a configuration error. */
  readonly kind: 'waiting' | 'held';
  readonly why: string;
  readonly untilMs: number;
}
