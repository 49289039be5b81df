// Remembers the members that have just left a share group with their session, because their next broker reports them a
// moment later. Until then, a group without known members may not be empty.

import type { Clock } from '@robustmq/stdx/clock';
import { REACHABLE_MS } from '../../cluster/peer-connection.js';

/** A peer that needs longer for its report is unreachable, which the coordinator checks separately. */
const REPORT_MS_MAX = 2 * REACHABLE_MS;

export class MigratingMembers {
  readonly #clock: Clock;
  /** By group and client id, oldest first. */
  readonly #leftAtMs = new WeakMap<object, Map<string, number>>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** A member that leaves for good has a cause. */
  onRemoved(group: object, clientId: string, cause: string | undefined): void {
    const members = this.#recentIn(group);
    members.delete(clientId);
    if (cause === undefined) this.#leftAtMs.set(group, members.set(clientId, this.#clock.now()));
  }

  hasAny(group: object): boolean {
    return this.#recentIn(group).size > 0;
  }

  #recentIn(group: object): Map<string, number> {
    const members = this.#leftAtMs.get(group) ?? new Map<string, number>();
    for (const [clientId, leftAtMs] of members) {
      if (this.#clock.now() - leftAtMs < REPORT_MS_MAX) break;
      members.delete(clientId);
    }
    return members;
  }
}
