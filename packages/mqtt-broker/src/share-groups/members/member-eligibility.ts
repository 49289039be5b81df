// Decides which members of a share group may get a message. Only connected members are considered, because waiting for
// an offline member would block the group.

import { isRefusedMessage } from '../../access/reserved-topics.js';
import type { OutgoingMessage } from '../../protocol/outgoing-message.js';
import type { Exclusion } from '../../sessions/delivery/delivery-interfaces.js';
import type { GroupMember } from '../../sessions/delivery/share-group-member.js';
import type { SharedGroup } from '../../sessions/routing/shared-group.js';

export class MemberEligibility {
  /** A declared queue entrusts no job to a member that subscribed at QoS 0 before the declaration. */
  needsAcknowledgements = false;
  readonly #source: { readonly group: SharedGroup<GroupMember> };
  /** The client ids of the members that have turned out to be unable to get a message. */
  #excluded: WeakMap<OutgoingMessage, Map<string, Exclusion>> | undefined;

  constructor(source: { readonly group: SharedGroup<GroupMember> }) {
    this.#source = source;
  }

  allows(member: GroupMember, message: OutgoingMessage): boolean {
    return (
      this.#isActive(member, message) &&
      !this.#isExcluded(member, message) &&
      member.mayRead?.(message.topicName) !== false
    );
  }

  exclude(message: OutgoingMessage, clientId: string, why: Exclusion): void {
    this.#excluded ??= new WeakMap();
    this.#excluded.set(message, (this.#excluded.get(message) ?? new Map<string, Exclusion>()).set(clientId, why));
  }

  forget(message: OutgoingMessage): void {
    this.#excluded?.delete(message);
  }

  /** Returns undefined unless the group has members, and all are excluded. */
  whyUndeliverable(message: OutgoingMessage): Exclusion | undefined {
    const exclusions = this.#excluded?.get(message);
    if (exclusions === undefined && !isRefusedMessage(message.topicName)) return undefined;
    const active = this.#source.group.members.filter(({ session }) => this.#isActive(session, message));
    if (active.length === 0 || !active.every(({ session }) => this.#isExcluded(session, message))) return undefined;
    return [...(exclusions?.values() ?? [])].includes('tooLarge') ? 'tooLarge' : 'withheld';
  }

  #isActive(member: GroupMember, { qos }: OutgoingMessage): boolean {
    return member.isConnected && !(qos > 0 && this.needsAcknowledgements && this.#source.group.isAtQoS0(member));
  }

  #isExcluded(member: GroupMember, message: OutgoingMessage): boolean {
    if (member.mayRead?.(message.topicName) === false && isRefusedMessage(message.topicName)) return true;
    return this.#excluded?.get(message)?.has(member.clientId) === true;
  }
}
