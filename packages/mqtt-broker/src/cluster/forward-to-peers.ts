// Forwards a message to the peers that have subscribers for it.

import { assert } from '@robustmq/stdx/assert';
import { LARGE_BYTES } from '../protocol/frame-reader.js';
import type { OutgoingMessage } from '../protocol/outgoing-message.js';
import type { FrameOutcome } from './frame-resend-buffer.js';
import { encodeMessageFrame, type PeerMessage } from './message-frames.js';
import type { PayloadTransfer } from './payload-transfers.js';
import type { SubscribedPeers } from './peer-routing-table.js';

/**
 * Sends a large payload to the receiving peers before its message is published, so that other messages can be
 * interleaved with its chunks. Returns undefined if the publisher need not wait.
 */
export function sendPayloadAhead(payload: Buffer, receivers: SubscribedPeers['any']): PayloadTransfer | undefined {
  assert(payload.length > LARGE_BYTES, 'only large payloads are sent ahead');
  const sent = receivers.flatMap((peer) => peer.sendAhead(payload) ?? []);
  if (sent.length === 0) return undefined;
  const sendRest = () => {
    for (const one of sent) one.sendRest();
  };
  return { there: Promise.all(sent.map(({ there }) => there)), sendRest };
}

/**
 * Forwards a message to the peers whose subscribers do not read it from the log. Returns the number of those peers.
 * `onSettled` is called once, possibly synchronously, when all peers have the message. The outcome is `unconfirmed` if the
 * wait for a peer was given up. If `isOwed`, the peers with a `confirmed` filter get the message even above their limit.
 */
export function forwardToPeers(
  message: OutgoingMessage,
  { live, confirming, any }: SubscribedPeers,
  onSettled: (outcome: FrameOutcome) => void,
  sent: PeerMessage & { readonly isOwed: boolean },
): number {
  assert(sent.at === undefined || message.qos > 0, 'a QoS 0 message must have no log position');
  const receivers = sent.at === undefined ? any : live;
  if (receivers.length === 0) {
    onSettled('confirmed');
    return receivers.length;
  }
  const frame = encodeMessageFrame(message, sent);
  // If a message has a producer id, as a will does, the peers confirm it even at QoS 0. Later messages from the same
  // client or broker then cannot overtake it.
  if (message.qos === 0 && sent.producerId === undefined) {
    for (const peer of receivers) peer.sendVolatile(frame);
    onSettled('confirmed');
    return receivers.length;
  }
  let left = receivers.length;
  let all: FrameOutcome = 'confirmed';
  const settled = (outcome: FrameOutcome) => {
    assert(left > 0, 'each peer must settle a message only once');
    if (outcome === 'unconfirmed') all = outcome;
    if (--left === 0) onSettled(all);
  };
  for (const peer of receivers) peer.sendMessage(frame, settled, { isOwed: sent.isOwed && confirming.includes(peer) });
  return receivers.length;
}
