import { ReasonCode } from '@robustmq/mqtt-broker/client';
import { type DeadLetter, toDeadLetter } from '../contract/dead-letter.js';
import { BridgeError } from '../errors.js';
import type { ClientConnection } from '../link/client-connection.js';

interface Answer {
  readonly resolve: (reasonCode: ReasonCode) => void;
  readonly reject: (error: BridgeError) => void;
}

/** Refusals of this broker that say nothing of the message: it has no room now. */
const LATER: ReadonlySet<ReasonCode> = new Set([ReasonCode.quotaExceeded, ReasonCode.serverBusy]);
/** More than the batches in flight have messages. */
const PACKET_IDS = 65_535;

/** Publishes refused messages to `$refused/<bridge>/<topic>` at this broker. */
export class DeadLetters {
  readonly #bridge: string;
  readonly #link: ClientConnection;
  readonly #underWay = new Map<number, Answer>();
  #lastId = 0;
  #closedBecause: BridgeError | undefined;

  constructor(bridge: string, link: ClientConnection) {
    this.#bridge = bridge;
    this.#link = link;
  }

  /** Whether responses of this broker are outstanding. */
  get isWaiting(): boolean {
    return this.#underWay.size > 0;
  }

  /**
   * Resolves when this broker has acknowledged all of them, with those that it rejected.
   * Errors: UNREACHED.
   */
  async keep(letters: readonly DeadLetter[]): Promise<ReadonlySet<DeadLetter>> {
    const codes = await Promise.all(letters.map((letter) => this.#publish(letter)));
    const failed = codes.find((code) => LATER.has(code));
    if (failed !== undefined)
      throw new BridgeError('UNREACHED', `this broker could not keep a dead letter (0x${failed.toString(16)})`);
    return new Set(letters.filter((_, index) => (codes[index] ?? 0) >= ReasonCode.unspecifiedError));
  }

  onAnswer(packetId: number, reasonCode: ReasonCode): void {
    const answer = this.#underWay.get(packetId);
    this.#underWay.delete(packetId);
    answer?.resolve(reasonCode);
  }

  /** The connection has ended. */
  end(why: BridgeError): void {
    this.#closedBecause = why;
    for (const { reject } of this.#underWay.values()) reject(why);
    this.#underWay.clear();
  }

  #publish(letter: DeadLetter): Promise<ReasonCode> {
    if (this.#closedBecause !== undefined) return Promise.reject(this.#closedBecause);
    do this.#lastId = (this.#lastId % PACKET_IDS) + 1;
    while (this.#underWay.has(this.#lastId));
    const packetId = this.#lastId;
    this.#link.publish({ ...toDeadLetter(this.#bridge, letter), packetId });
    return new Promise((resolve, reject) => this.#underWay.set(packetId, { resolve, reject }));
  }
}
