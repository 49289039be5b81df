import type { ReasonCode } from '@robustmq/mqtt-broker/client';
import type { Deployment } from '../ledger/deployment.js';
import type { Connection } from '../ledger/queue-clients.js';

/** Tells whether a broker has been lost or impaired, or a request has failed, since this object was created. */
export class Disturbance {
  readonly #deployment: Deployment;
  readonly #brokers: Deployment['serving'];
  #hasOccurred: boolean;

  constructor(deployment: Deployment) {
    this.#deployment = deployment;
    this.#brokers = [...deployment.serving];
    this.#hasOccurred = this.#brokers.length === 0;
  }

  get hasOccurred(): boolean {
    this.#hasOccurred ||= this.#deployment.isImpaired || this.#brokers.some(({ hasEnded }) => hasEnded);
    return this.#hasOccurred;
  }

  async await({ succeeds }: Connection, request: Promise<ReasonCode>): Promise<void> {
    this.#hasOccurred = !(await succeeds(request)) || this.hasOccurred;
  }
}
