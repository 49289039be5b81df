// The callbacks of an application in each broker: a listener that republishes, and a delivery hook that publishes and
// disconnects. Each process is one more publisher of the history, so its messages are checked like those of a client.

import type { BrokerHooks } from '@robustmq/mqtt-broker';
import type { RunningBroker } from '@robustmq/mqtt-broker/internal';
import { variedPayload } from '@robustmq/stdx/internal/payloads';
import type { Prng } from '@robustmq/stdx/prng';
import type { BrokerLife } from './broker-program.js';
import type { History, Message } from './history.js';

/** Only a clean session subscribes to the first, so its messages wait for the stored ones without a record. */
const TOPICS = ['free/application', 'free/application', 'free/application', 't/application'];
/** The subscribers of those topics. */
const HOOKED_CLIENTS = ['all', 'live'];

export class Application {
  readonly hooks: BrokerHooks = { onDeliver: (_message, { clientId }) => this.#onDeliver(clientId) };
  readonly #life: BrokerLife;
  readonly #history: History;
  readonly #nowMs: () => number;
  /** The callbacks stop acting when the faults end, so that the deliveries can complete. */
  readonly #isActive: () => boolean;
  readonly #prng: Prng;
  #broker: RunningBroker | undefined;
  #starts = 0;
  #number = 0;

  constructor(
    life: BrokerLife,
    deps: { readonly history: History; readonly nowMs: () => number; readonly isActive: () => boolean },
  ) {
    this.#life = life;
    this.#history = deps.history;
    this.#nowMs = deps.nowMs;
    this.#isActive = deps.isActive;
    this.#prng = life.prng.fork('application');
  }

  onStarted(broker: RunningBroker): void {
    this.#broker = broker;
    this.#starts++;
    const republish = (): void => {
      while (this.#isActive() && this.#prng.chance(0.3)) this.#publish();
    };
    for (const filter of ['t/#', 'free/#']) broker.subscribe(filter, republish, 'this broker');
  }

  #onDeliver(clientId: string): undefined {
    if (!this.#isActive() || !HOOKED_CLIENTS.includes(clientId)) return;
    if (this.#prng.chance(0.1)) this.#publish();
    if (this.#prng.chance(0.01)) this.#broker?.admin.disconnectClient(clientId).catch(() => {}); // it may be closing
  }

  #publish(): void {
    const { process, stop } = this.#life;
    if (this.#broker === undefined || stop.aborted) return; // no client receives a message after close()
    const publisher = `application${process}/${this.#starts}`;
    const number = this.#number++;
    const sentMs = this.#nowMs();
    const message: Message = {
      ...{ publisher, connection: 1, number, payload: `${publisher}:${number}`, topic: this.#prng.pick(TOPICS) },
      ...{ qos: 1, retain: false, delaySeconds: 0, expirySeconds: 0 },
      ...{ sentMs, lastSentMs: sentMs, times: 1, wasRefused: false, ackedMs: undefined, ackedBy: '' },
    };
    this.#history.messages.set(message.payload, message);
    this.#broker.publish({ topicName: message.topic, payload: variedPayload(message.payload), qos: 1 }).then(
      () => this.#history.acknowledge(message, process),
      () => {
        message.wasRefused = true;
      },
    );
  }
}
