// Asks the peers to take a step over the links between brokers. It serves applications, which have no HTTP API.
//
//   {"number":1,"kind":"settle","request":"…"}    answered by {"number":1,"response":"…"} or {"number":1,"reason":"…"}

import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { waitAtMost } from '@robustmq/stdx/pause';
import type { ClusterFacade } from '../../cluster/cluster-facade.js';
import { FrameType } from '../../cluster/inter-broker-wire-format.js';
import type { PeerConnection } from '../../cluster/peer-connection.js';
import { object, text, wholeNumber } from '../../sessions/state/json-field-validators.js';
import type { AskBrokers, Erasure, ErasureStep } from './erasure-types.js';

type Outcome = { readonly response: string } | { readonly reason: string };

interface StepFramesDeps {
  readonly clock: Clock;
  readonly cluster: Pick<ClusterFacade, 'epoch' | 'listed' | 'peerOf'>;
  readonly erasure: Pick<Erasure, 'takeStep'>;
}

/** Longer than a step may take. */
const RESPONSE_MS_MAX = 30_000;

export class StepFrames {
  readonly #deps: StepFramesDeps;
  /** By the number of the request. */
  readonly #pending = new Map<number, (outcome: Outcome) => void>();
  #number = 0;

  constructor(deps: StepFramesDeps) {
    this.#deps = deps;
  }

  readonly ask: AskBrokers = async (step) => {
    const { cluster } = this.#deps;
    const outcomes = await Promise.all(
      cluster.listed.map(async ({ epoch, node }) => ({
        node,
        ...(await (epoch === cluster.epoch ? this.#take(step) : this.#askPeer(cluster.peerOf(epoch), step))),
      })),
    );
    return { answers: outcomes.filter((one) => 'response' in one), missing: outcomes.filter((one) => 'reason' in one) };
  };

  /** Errors: TypeError, SyntaxError. */
  onFrame(content: Buffer, from: PeerConnection): void {
    const { number: given, kind, request, response, reason } = object(JSON.parse(content.toString()), 'the frame');
    const number = wholeNumber(given, 'number');
    if (response !== undefined) this.#pending.get(number)?.({ response: text(response, 'response') });
    else if (reason !== undefined) this.#pending.get(number)?.({ reason: text(reason, 'reason') });
    else void this.#take({ kind, request } as ErasureStep).then((outcome) => send(from, { number, ...outcome })); // takeStep() checks it
  }

  #take(step: ErasureStep): Promise<Outcome> {
    return this.#deps.erasure.takeStep(step).then(
      (response) => ({ response }),
      (error: unknown) => ({ reason: errorMessage(error) }),
    );
  }

  async #askPeer(peer: PeerConnection | undefined, step: ErasureStep): Promise<Outcome> {
    if (peer?.isHeard !== true) return { reason: 'it is unreachable' };
    const number = ++this.#number;
    const outcome = new Promise<Outcome>((resolve) => this.#pending.set(number, resolve));
    send(peer, { number, ...step });
    const isLate = (await waitAtMost(this.#deps.clock, RESPONSE_MS_MAX, outcome)) === 'late';
    this.#pending.delete(number);
    return isLate ? { reason: 'it has not responded' } : await outcome;
  }
}

const send = (peer: PeerConnection, frame: object): void =>
  peer.send(FrameType.erasure, Buffer.from(JSON.stringify(frame)));
