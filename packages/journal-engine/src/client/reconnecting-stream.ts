// A long-lived gRPC stream to a node that reconnects after a failure.
//
// Invariants:
//   - Only one stream is open at a time. Messages from an older stream are ignored.
//   - Nothing is written until the peer has sent its first message.
//   - A broken stream is reported once. The caller must resend what it wrote to that stream.

import { assert } from '@robustmq/stdx/assert';
import type { Backoff } from '@robustmq/stdx/backoff';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { StorageError } from '@robustmq/storage-adapter';
import type { DuplexCall } from '../transport/journal-channel.js';
import { fromRpcFailure } from '../transport/rpc-error-mapping.js';

export interface ReconnectingStreamInit<Request, Response> {
  readonly clock: Clock;
  readonly backoff: Backoff;
  /** Timeout for the peer's first message. */
  readonly connectTimeoutMs: number;
  /** Describes the peer for error messages, such as `node 3 at 10.0.0.3:1228`. */
  readonly where: () => string;
  readonly open: () => DuplexCall<Request, Response>;
  readonly onMessage: (response: Response) => void;
  readonly onLost: (error: StorageError) => void;
  /** Returns whether to reconnect after a failure. */
  readonly isWanted: () => boolean;
}

type Phase<Request, Response> =
  | { readonly kind: 'idle' }
  | { readonly kind: 'connecting'; readonly call: DuplexCall<Request, Response>; readonly timer: Timer }
  | { readonly kind: 'up'; readonly call: DuplexCall<Request, Response> }
  | { readonly kind: 'waiting'; readonly timer: Timer }
  | { readonly kind: 'closed' };

export class ReconnectingStream<Request, Response> {
  readonly #init: ReconnectingStreamInit<Request, Response>;
  #phase: Phase<Request, Response> = { kind: 'idle' };

  constructor(init: ReconnectingStreamInit<Request, Response>) {
    this.#init = init;
  }

  get isUp(): boolean {
    return this.#phase.kind === 'up';
  }

  /** Opens the stream unless it is open, connecting or in backoff. */
  want(): void {
    if (this.#phase.kind === 'idle') this.#connect();
  }

  /** Sends a message. Requires `isUp`. Calls `taken` when the connection has accepted the message. */
  write(request: Request, taken: () => void): void {
    assert(this.#phase.kind === 'up', 'writes go only to an open stream');
    this.#phase.call.write(request, taken);
  }

  close(): void {
    const before = this.#phase;
    this.#phase = { kind: 'closed' };
    if (before.kind === 'waiting' || before.kind === 'connecting') before.timer.cancel();
    if (before.kind === 'up' || before.kind === 'connecting') before.call.cancel();
  }

  #connect(): void {
    assert(this.#phase.kind === 'idle', 'there is one stream at a time');
    const { clock, connectTimeoutMs, where } = this.#init;
    const call = this.#init.open();
    const late = () =>
      this.#lost(call, new StorageError('UNAVAILABLE', `${where()} did not respond within ${connectTimeoutMs} ms`));
    this.#phase = { kind: 'connecting', call, timer: clock.setTimer(connectTimeoutMs, late) };
    call.on('data', (response) => this.#onData(call, response));
    call.on('error', (failure) => this.#lost(call, fromRpcFailure(failure, where()).error));
    call.on('end', () => this.#lost(call, new StorageError('UNAVAILABLE', `${where()} ended the stream`)));
  }

  #onData(call: DuplexCall<Request, Response>, response: Response): void {
    const phase = this.#phase;
    if ((phase.kind !== 'connecting' && phase.kind !== 'up') || phase.call !== call) return; // an older stream
    if (phase.kind === 'connecting') {
      phase.timer.cancel();
      this.#phase = { kind: 'up', call };
      this.#init.backoff.reset();
    }
    try {
      this.#init.onMessage(response);
    } catch (error) {
      const text = `${this.#init.where()} sent a malformed message`;
      this.#lost(call, new StorageError('UNAVAILABLE', text, { cause: error }));
    }
  }

  #lost(call: DuplexCall<Request, Response>, error: StorageError): void {
    const phase = this.#phase;
    // An older stream, or a failure that was already reported.
    if ((phase.kind !== 'connecting' && phase.kind !== 'up') || phase.call !== call) return;
    if (phase.kind === 'connecting') phase.timer.cancel();
    call.cancel();
    const { clock, backoff, isWanted, onLost } = this.#init;
    const timer = clock.setTimer(backoff.nextDelayMs(), () => {
      this.#phase = { kind: 'idle' };
      if (isWanted()) this.#connect();
    });
    this.#phase = { kind: 'waiting', timer };
    onLost(error);
  }
}
