// Simulates, in one process, a client whose socket is owned by a listener process. Its bytes pass through the IPC
// framing of both ends, and frames arrive in chunks of any length.

import { Duplex } from 'node:stream';
import { ClientRelay } from '../network/processes/client-relay.js';
import { IpcChannel, type IpcChannelOptions } from '../network/processes/ipc-channel.js';
import { FrameKind } from '../network/processes/ipc-frames.js';
import { IpcTransport } from '../network/processes/ipc-transport.js';
import type { ClientTransport } from '../network/transport/transport.js';

export interface SimulatedListenerOptions {
  /** Runs a delivery in a later event-loop iteration. */
  readonly later: (deliver: () => void) => void;
  /** Returns the length of the next chunk. Default: one chunk per write. */
  readonly pieceBytes?: () => number;
}

const NUMBER = 1;

/** Returns the broker-side transport for a client of the simulated listener process. */
export function simulateListenerProcess(
  client: ClientTransport,
  { later, pieceBytes = () => Number.POSITIVE_INFINITY }: SimulatedListenerOptions,
): ClientTransport {
  const [near, far] = streams(later, pieceBytes);
  const receiver: IpcChannelOptions['receiver'] = {
    onBytes: (_, bytes) => linked.onBytes(bytes),
    onValue: (kind, _, value) => open?.onValue(kind, value),
    onBody: (kind, _, body) => {
      if (kind === FrameKind.ended) linked.onEnd(String(body) || undefined);
      else {
        open = undefined;
        linked.onClose(String(body));
      }
    },
  };
  const onClose = () => {};
  const server = new IpcChannel(near, { later, onClose, receiver });
  const linked = new IpcTransport({ link: server, inFlight: 0 }, NUMBER, client);
  let open: IpcTransport | undefined = linked; // like the server, ignore reports about a closed client
  const process = new IpcChannel(far, {
    later,
    onClose,
    receiver: {
      onBytes: (_, bytes) => held.write(bytes),
      onPause: () => held.flush(),
      onValue: (kind, _, value) => held.onOrder(kind, value),
      onBody: (kind) => held.onOrder(kind, 0),
    },
  });
  const held = new ClientRelay(client, { link: process, number: NUMBER, onGone: () => {} });
  client.open(held);
  return linked;
}

/** Creates two connected streams. Data written to one is read from the other in a later event-loop iteration. */
function streams(later: SimulatedListenerOptions['later'], pieceBytes: () => number): readonly [Duplex, Duplex] {
  const end = (other: () => Duplex): Duplex =>
    new Duplex({
      read: () => {},
      write: (chunk: Buffer, _encoding, written) => {
        later(() => {
          for (let at = 0; at < chunk.length; ) {
            const to = at + pieceBytes();
            other().push(chunk.subarray(at, to));
            at = to;
          }
          written();
        });
      },
    });
  const near: Duplex = end(() => far);
  const far: Duplex = end(() => near);
  return [near, far];
}
