// Sends MQTT 3.1 SUBACKs and all UNSUBACKs, and limits how long a SUBACK may wait.

import { at } from '@robustmq/stdx/at';
import type { Clock } from '@robustmq/stdx/clock';
import { encodeSuback, encodeUnsuback } from '../protocol/encode.js';
import type { SubscribePacket, UnsubscribePacket } from '../protocol/packets.js';
import { isFailure, type ReasonCode } from '../protocol/reason-codes.js';
import type { LinkToClient } from '../session/session.js';

/** Sends an MQTT 3.1 SUBACK. It has no failure code, so it reports a QoS even for a rejected filter (§3.8). */
export function sendMqtt31Suback(
  { port, profile }: LinkToClient,
  { packetId, subscriptions }: SubscribePacket,
  codes: readonly ReasonCode[],
): void {
  const reasonCodes = subscriptions.map(({ qos }, i) => {
    const code = at(codes, i);
    return isFailure(code) ? qos : code;
  });
  const suback = encodeSuback({ packetId, reasonCodes }, profile);
  if (suback) port.writeBuffer.write(suback);
}

export function sendUnsuback(
  { port, profile }: LinkToClient,
  { packetId }: UnsubscribePacket,
  reasonCodes: readonly ReasonCode[],
): void {
  const unsuback = encodeUnsuback({ packetId, reasonCodes }, profile);
  if (unsuback) port.writeBuffer.write(unsuback);
}

/** Long enough to remove an unreachable broker from the broker list and take over its shared subscriptions. */
const SUBACK_MS_MAX = 25_000;

/** Waits for the steps that a SUBACK depends on. Rejects if a step fails, or on timeout. */
export function withSubackTimeout(clock: Clock, steps: readonly Promise<void>[]): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const timer = clock.setTimer(SUBACK_MS_MAX, () =>
      reject(new Error(`storage or another broker has not confirmed it within ${SUBACK_MS_MAX / 1000} s`)),
    );
    Promise.all(steps)
      .then(resolve, reject)
      .finally(() => timer.cancel());
  });
}
