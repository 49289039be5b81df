// Chooses the link to one peer, gRPC or direct, and decides whether the peer has stopped.
//
// Invariants:
//   - The link that last worked is tried first. The other is used only after that attempt has failed.
//   - A peer counts as stopped only if its node reports that, or if the last connected endpoint refuses connections and
//     the other link accepts none. Any other failure proves nothing, because a proxy or a firewall can cause it.

import type { ClientTransport } from '@robustmq/mqtt-broker';
import { hangUp, type LinkKind } from '@robustmq/mqtt-broker/internal';
import { at } from '@robustmq/stdx/at';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { waitAtMost } from '@robustmq/stdx/pause';
import type { Taken } from '@robustmq/stdx/port-liveness-probe';

/**
 * If the first link has not connected after this time, the other is dialed too, so that a port that drops packets does
 * not delay the next round.
 */
const HEAD_START_MS = 1_000;
/** How long to wait, beyond two round trips, for a port that was already unreachable while the peer was running. */
const CLOSED_PORT_MS = 25;

export interface Link {
  readonly kind: LinkKind;
  readonly address: string;
  /** Resolves with `ended` if the peer's node reports that the broker has stopped. Rejects if it cannot connect. */
  dial(): Promise<ClientTransport | 'ended'>;
  /** Whether the port accepts a TCP connection. Never rejects. */
  accepts(): Promise<boolean>;
}

export interface LinkSelectorDeps {
  readonly clock: Clock;
  /** Whether the endpoint refuses a TCP connection. Never rejects. */
  readonly refuses: (endpoint: Taken) => Promise<boolean>;
}

type Success = { readonly link: Link; readonly result: ClientTransport | 'ended' };
type Failure = { readonly link: Link; readonly error: unknown };

/** No link works. The message lists each address with its failure, and `code` is that of the first failure. */
export class NoLinkError extends Error {
  readonly code: unknown;

  constructor(failures: readonly Failure[]) {
    super(failures.map(({ link, error }) => `${link.address} (${errorMessage(error)})`).join(' or '));
    this.code = Object(at(failures, 0).error).code;
  }
}

export class LinkSelector {
  /** One or two, in the order of preference. */
  readonly links: readonly Link[];
  readonly #deps: LinkSelectorDeps;
  /** The link that last worked, or else the preferred one. */
  #firstToDial: Link;
  #lastConnected: { readonly link: Link; readonly endpoint: Taken } | undefined;
  /** The link that is not in use, if its port accepted no connection when it was last checked. */
  #blockedLink: Link | undefined;

  constructor(links: readonly Link[], deps: LinkSelectorDeps) {
    this.links = links;
    this.#deps = deps;
    this.#firstToDial = at(links, 0);
  }

  /** Resolves with `refused` if the peer has stopped. Errors: NoLinkError. */
  async dial(): Promise<ClientTransport | 'refused'> {
    const other = this.#otherThan(this.#firstToDial);
    const dialing = attempt(this.#firstToDial);
    const earlyOutcome = await this.#within(HEAD_START_MS, dialing);
    if (earlyOutcome && 'result' in earlyOutcome) return this.#use(earlyOutcome);
    const portCheck = this.#checkPorts();
    const dialingOther = other && attempt(other);
    const first = await dialing;
    if ('result' in first || (await portCheck) === 'all closed') {
      void dialingOther?.then(discard);
      return 'result' in first ? this.#use(first) : 'refused';
    }
    const second = await dialingOther;
    if (second && 'result' in second) return this.#use(second);
    if ((await portCheck) === 'direct port closed') return 'refused'; // the gRPC port outlives a broker
    throw new NoLinkError(second ? [first, second] : [first]);
  }

  /** Makes the next dial() begin with the preferred link. */
  reset(): void {
    this.#firstToDial = at(this.links, 0);
  }

  /** Whether the preferred link works now. */
  async reachesPreferred(): Promise<boolean> {
    const outcome = await attempt(at(this.links, 0));
    discard(outcome);
    return 'result' in outcome;
  }

  /**
   * Checks whether a firewall blocks the unused link's port, so that a later failover need not wait for that port to
   * time out.
   */
  async probeUnusedLink(): Promise<void> {
    const unused = this.#otherThan(this.#firstToDial);
    this.#blockedLink = (await unused?.accepts()) ? undefined : unused;
  }

  /** Returns the result of `work`, or undefined if it takes longer than `ms`. */
  async #within<T>(ms: number, work: Promise<T>): Promise<T | undefined> {
    return (await waitAtMost(this.#deps.clock, ms, work)) === 'done' ? await work : undefined;
  }

  #otherThan(link: Link): Link | undefined {
    return this.links.find((one) => one !== link);
  }

  #use({ link, result }: Success): ClientTransport | 'refused' {
    if (result === 'ended') return 'refused';
    this.#firstToDial = link;
    this.#lastConnected = { link, endpoint: { ip: result.peer.address, port: result.peer.port } };
    if (this.#blockedLink === link) this.#blockedLink = undefined;
    return result;
  }

  /** Looks for evidence that the peer has stopped, starting at the endpoint that was last connected. */
  async #checkPorts(): Promise<'all closed' | 'direct port closed' | 'unknown'> {
    const { clock, refuses } = this.#deps;
    const last = this.#lastConnected;
    const startedMs = clock.now();
    if (last === undefined || !(await refuses(last.endpoint))) return 'unknown';
    const other = this.#otherThan(last.link);
    if (other === undefined) return 'all closed';
    const blockedPortWaitMs = CLOSED_PORT_MS + 2 * (clock.now() - startedMs);
    const accepts = await (other === this.#blockedLink
      ? this.#within(blockedPortWaitMs, other.accepts())
      : other.accepts());
    if (!accepts) return 'all closed';
    return last.link.kind === 'direct' ? 'direct port closed' : 'unknown';
  }
}

const attempt = (link: Link): Promise<Success | Failure> =>
  link.dial().then(
    (result) => ({ link, result }),
    (error: unknown) => ({ link, error }),
  );

function discard(outcome: Success | Failure): void {
  if ('result' in outcome && outcome.result !== 'ended') hangUp(outcome.result);
}
