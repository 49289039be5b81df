// Calls authorizePublish for the wills of a standalone instance. aedes calls it only when a will is due, but after a
// crash there is no client from which the handler could derive its change. So it is called twice, both times with the
// will as the client sent it, and only one call's change applies.
//
//   - At CONNECT, the change is stored with the will. A synchronous denial is stored too, and the client connects,
//     because the handler may allow the will later. An asynchronous denial refuses the client.
//   - A due will that was allowed at CONNECT does not wait for the handler. A synchronous denial withholds it. So does
//     an exception, unless the handler had no client.
//   - Any other due will waits for the handler's permission, and takes that call's change.

import { isDeepStrictEqual } from 'node:util';
import type { Authorize, Checked, WillVerdict } from '../../connection/aedes-extension-point.js';
import { ownWill } from '../../protocol/own-will.js';
import type { PublishPacket, Will, WillReview } from '../../protocol/packets.js';
import { ignoring } from './authorize-hooks.js';
import type { Client, ClientOwner } from './client.js';
import { asError, callHandler } from './default-handlers.js';
import { publishChange } from './handler-changes.js';
import { asPublish } from './packet-conversion.js';
import type { WillClientTracker } from './will-client-tracker.js';

/** The will after the handler's change, which is the same object if there is none. */
type Answer = Will | 'deny' | 'invalid';

interface ConnectChecks {
  readonly authorize: Authorize<PublishPacket>;
  /** Runs a call as a hook: with a timeout, and undecided if it fails. */
  readonly asHook: (invoke: () => unknown) => Checked<PublishPacket>;
}

interface Author {
  readonly client: Client;
  readonly sent: Will;
  dueAnswer?: Answer | Promise<Answer>;
}

export class WillReviewer {
  readonly #owner: ClientOwner;
  readonly #departed: WillClientTracker;
  /** A client id does not identify the author of a will, because another user may have taken it since. */
  readonly #authors = new WeakMap<WillReview | Client, Author>();

  constructor(owner: ClientOwner, departed: WillClientTracker) {
    this.#owner = owner;
    this.#departed = departed;
  }

  /** Never rejects. */
  async atConnect(client: Client, sent: PublishPacket, { authorize, asHook }: ConnectChecks): Promise<WillVerdict> {
    if (!this.#owner.hasHandler('authorizePublish')) return await authorize(sent);
    let allowed: Will | undefined;
    const outcome = await asHook(async () => {
      const call = this.#ask(client, sent);
      const answer = await call;
      if (typeof answer !== 'string') allowed = answer;
      return answer === 'deny' && call instanceof Promise ? 'deny' : 'allow';
    });
    if (typeof outcome === 'string') return outcome;
    const isChanged = allowed !== undefined && allowed !== sent;
    const will = await authorize({ ...sent, ...allowed });
    // The program's change must not lock out a client whose own will is permitted.
    if (will === 'deny' && isChanged && typeof (await authorize(sent)) !== 'string') {
      this.#owner.warn(undefined, 'a will is dropped: authorizePublish changed it to one that the access rules deny');
      return 'drop';
    }
    if (typeof will === 'string') return will;
    const author = { client, sent: ownWill(sent) };
    const review = { isAllowed: allowed !== undefined, ...(isChanged && { original: author.sent }) };
    this.#authors.set(review, author).set(client, author);
    return { ...will, review };
  }

  /** Judges a will without a delay at once, because programs forget a client in the event `clientDisconnect`. */
  onLost(client: Client): void {
    const author = this.#authors.get(client);
    if (author && client.willSettings?.delaySeconds === 0) void this.#dueAnswer(author);
  }

  /** Calls the handler only once. A failure counts as a denial. */
  #dueAnswer(author: Author): Answer | Promise<Answer> {
    if (author.dueAnswer !== undefined) return author.dueAnswer;
    try {
      const answer = this.#ask(author.client, author.sent);
      author.dueAnswer = answer instanceof Promise ? answer.catch((): Answer => 'deny') : answer;
    } catch {
      author.dueAnswer = 'deny';
    }
    return author.dueAnswer;
  }

  /** Returns the will to publish, if any. */
  whenDue(clientId: string, stored: Will, review?: WillReview): Will | undefined | Promise<Will | undefined> {
    // After a crash, wills are due before the program can assign its handler. The default must not overrule that one.
    if (review && !this.#owner.hasHandler('authorizePublish')) return review.isAllowed ? stored : undefined;
    const author = review && this.#authors.get(review);
    const client = review ? author?.client : (this.#departed.clientOf(clientId) ?? this.#owner.clients[clientId]);
    const take = (answer: Answer): Will | undefined => {
      if (typeof answer === 'string') return undefined;
      if (client?.willSettings) client.willSettings.topicName = answer.topicName;
      return answer;
    };
    try {
      const answer = author ? this.#dueAnswer(author) : this.#ask(client ?? null, review?.original ?? stored);
      if (!review?.isAllowed) return answer instanceof Promise ? answer.then(take) : take(answer);
      if (answer instanceof Promise)
        answer.catch(() => {}); // the verdict at CONNECT applies
      else if (answer === 'deny' || (client && replacesStored(answer, stored, review))) return take(answer);
      return stored;
    } catch {
      return review?.isAllowed ? stored : undefined;
    }
  }

  #ask(client: Client | null, will: Will): Answer | Promise<Answer> {
    const owner = this.#owner;
    const packet = { ...will, dup: false, packetId: 0 };
    const given = asPublish(packet);
    return callHandler<[(Error | null)?], Answer>(
      (done) => {
        const call = () => owner.authorizePublish(client, given, done);
        return client ? client.withWill(given, call) : call();
      },
      (error) => {
        if (error) return 'deny';
        try {
          const changed = { ...will, ...publishChange(packet, given, ignoring(owner, 'authorizePublish')) };
          return isDeepStrictEqual(changed, { ...will }) ? will : ownWill(changed);
        } catch (invalid) {
          if (client) owner.warn(undefined, `authorizePublish left an invalid will: ${asError(invalid).message}`);
          return 'invalid';
        }
      },
    );
  }
}

/**
 * A handler may need the time, or what the program learns about the client after CONNECT. So its second answer applies
 * if it changes the will, unless it disagrees with the first about a new topic, which may be another tenant's.
 */
function replacesStored(answer: Answer, { topicName }: Will, { original }: WillReview): boolean {
  if (original === undefined) return true;
  if (typeof answer === 'string' || answer === original) return false;
  return answer.topicName === topicName || original.topicName === topicName;
}
