import { ReasonCode } from '@robustmq/mqtt-broker/client';
import type { ClientConnection } from '../client/client-connection.js';
import { type DeadLetter, toDeadLetter } from '../contract/dead-letter-format.js';
import { BridgeError } from '../errors.js';
import type { DeadLetterSpace } from '../queue/dead-letter-space.js';

interface PendingAck {
  readonly resolve: (reasonCode: ReasonCode) => void;
  readonly reject: (error: BridgeError) => void;
}

/** Temporary failures of the local broker, which are not caused by the message. */
const RETRYABLE: ReadonlySet<ReasonCode> = new Set([
  ReasonCode.quotaExceeded,
  ReasonCode.serverBusy,
  ReasonCode.implementationSpecificError,
  ReasonCode.unspecifiedError,
]);
/** There are more packet ids than messages in all in-flight batches, so the ids never run out. */
const PACKET_IDS = 65_535;

/** Publishes rejected messages to `$refused/<bridge>/<topic>` on the local broker. */
export class DeadLetterPublisher {
  readonly #bridge: string;
  readonly #local: Pick<ClientConnection, 'publish'>;
  readonly #inFlight = new Map<number, PendingAck>();
  readonly #space: DeadLetterSpace | undefined;
  #admitting = 0;
  #lastId = 0;
  #closedBecause: BridgeError | undefined;

  constructor(bridge: string, local: Pick<ClientConnection, 'publish'>, space?: DeadLetterSpace) {
    this.#space = space;
    this.#bridge = bridge;
    this.#local = local;
  }

  /** Whether acknowledgements from the local broker are outstanding, or about to be. */
  get hasPending(): boolean {
    return this.#inFlight.size + this.#admitting > 0;
  }

  /** Publishes dead letters and resolves with those that the local broker rejected. Errors: UNREACHED. */
  async store(letters: readonly DeadLetter[]): Promise<ReadonlySet<DeadLetter>> {
    this.#admitting++;
    try {
      if (this.#space !== undefined) await this.#space.admit(letters);
    } finally {
      this.#admitting--;
    }
    const codes = await Promise.all(letters.map((letter) => this.#publish(letter)));
    const failed = codes.find((code) => RETRYABLE.has(code));
    if (failed !== undefined)
      throw new BridgeError('UNREACHED', `the local broker could not store a dead letter (0x${failed.toString(16)})`);
    return new Set(letters.filter((_, index) => (codes[index] ?? 0) >= ReasonCode.unspecifiedError));
  }

  onAck(packetId: number, reasonCode: ReasonCode): void {
    const pending = this.#inFlight.get(packetId);
    this.#inFlight.delete(packetId);
    pending?.resolve(reasonCode);
  }

  /** Fails all pending publishes when the connection closes. */
  end(why: BridgeError): void {
    this.#closedBecause = why;
    for (const { reject } of this.#inFlight.values()) reject(why);
    this.#inFlight.clear();
  }

  #publish(letter: DeadLetter): Promise<ReasonCode> {
    if (this.#closedBecause !== undefined) return Promise.reject(this.#closedBecause);
    do this.#lastId = (this.#lastId % PACKET_IDS) + 1;
    while (this.#inFlight.has(this.#lastId));
    const packetId = this.#lastId;
    if (this.#local.publish({ ...toDeadLetter(this.#bridge, letter), packetId }) === 'too large')
      return Promise.resolve(ReasonCode.packetTooLarge);
    return new Promise((resolve, reject) => this.#inFlight.set(packetId, { resolve, reject }));
  }
}
