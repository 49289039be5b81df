// Lets a hold see past a full window. Only an accepted message shows that the held ones are at fault, and none can enter
// a window that they fill. So the bridge tries a copy of the first queued message of each other topic, one at a time.
//
//   - If the remote broker accepts the copy, the hold ends. So does each hold that fills the window before the queue has
//     reached that message, which is then not sent again.
//   - If it rejects the copy, the message stays queued. A target that rejects everything therefore keeps its hold.

import type { BridgeSessions, PublishPacket } from '@robustmq/mqtt-broker/client/internal';
import { identifierOf } from '../queue/local-session.js';

export interface LookAheadHistory {
  /** The log position of a queued message whose copy the remote broker has accepted. */
  acceptedAhead?: string | undefined;
}

export interface LookAheadDeps {
  readonly unsent: (offsets: Map<string, number>) => ReturnType<BridgeSessions['unsent']>;
  readonly history: LookAheadHistory;
  /** Whether a hold is active, and nothing else is being sent. */
  readonly isStuck: () => boolean;
  /** Whether a topic is routed, and not held. */
  readonly isCandidate: (topicName: string) => boolean;
  readonly endHold: () => void;
}

const COPY = identifierOf('$bridge/ahead');
/** Beyond this, the tried topics are forgotten, and each may get another attempt with a later message. */
const TRIED_MAX = 100_000;

export const isCopy = ({ qos, properties }: PublishPacket): boolean =>
  qos === 0 && properties?.subscriptionIdentifiers?.[0] === COPY;

export class LookAhead {
  readonly #deps: LookAheadDeps;
  readonly #offsets = new Map<string, number>();
  readonly #tried = new Set<string>();
  /** The message whose copy is on its way. */
  #awaited: { readonly topicName: string; readonly position: string } | undefined;
  #isSearching = false;

  constructor(deps: LookAheadDeps) {
    this.#deps = deps;
  }

  /** Called when a hold begins. The search starts over, because the remote broker may accept other topics by now. */
  onHold(): void {
    if (this.#isSearching || this.#awaited !== undefined || this.#deps.history.acceptedAhead !== undefined) return;
    this.#offsets.clear();
    this.#tried.clear();
  }

  /** Tries the next topic, if there is one. */
  tryNext(): void {
    if (this.#isSearching || this.#awaited !== undefined || !this.#deps.isStuck()) return;
    this.#isSearching = true;
    void this.#search()
      .catch(() => {}) // the broker logs a failed read, and the next call continues there
      .then(() => {
        this.#isSearching = false;
      });
  }

  async #search(): Promise<void> {
    const { unsent, history, isStuck, isCandidate, endHold } = this.#deps;
    for await (const { topicName, position, sendCopy } of unsent(this.#offsets)) {
      if (!isStuck()) return;
      if (position === history.acceptedAhead) return endHold();
      if (this.#tried.has(topicName)) continue;
      if (this.#tried.size === TRIED_MAX) this.#tried.clear();
      this.#tried.add(topicName); // also if it is held, because a later message would overtake this one
      if (!isCandidate(topicName)) continue;
      this.#awaited = { topicName, position };
      if (sendCopy(COPY)) return;
      this.#awaited = undefined;
    }
  }

  onAccepted(): void {
    if (this.#awaited === undefined) return;
    this.#deps.history.acceptedAhead = this.#awaited.position;
    this.#tried.delete(this.#awaited.topicName);
    this.#awaited = undefined;
  }

  /** Also called for a copy that the bridge does not send, for example because it has looped. */
  onRejected(): void {
    this.#awaited = undefined;
    this.tryNext();
  }
}
