// The places of share groups in the log: kept from the first durable member on, deleted with the last.
//
//   - A group's place is kept before the SUBACK of the member that made it durable: what is acknowledged to
//     publishers after that reaches the group, whatever happens.
//   - A group that has lost its last durable member keeps its place until the others have what waits in the log.

import { assert } from '@robustmq/stdx/assert';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { StorageError } from '@robustmq/storage-adapter';
import type { GroupMember } from '../delivery/group-member.js';
import type { ShareBacklog } from '../publish/share-backlog.js';
import type { ShareDispatcher } from '../publish/share-dispatcher.js';
import type { SharedGroup } from '../routing/shared-group.js';
import type { CursorCommitter } from '../session/cursor-committer.js';
import type { SessionIndex } from '../session/session-index.js';
import type { HandedAheadNote } from './handed-ahead-note.js';
import type { GroupName, ShareGroups } from './share-groups.js';

export interface ShareGroupCursorsDeps {
  readonly index: SessionIndex;
  readonly shares: ShareDispatcher;
  readonly cursors: CursorCommitter;
  readonly ahead: HandedAheadNote;
  readonly logger: Logger;
  /** The ends of the message shards now. */
  readonly ends: () => readonly number[];
}

export class ShareGroupCursors implements ShareGroups {
  readonly #deps: ShareGroupCursorsDeps;
  /** Groups of restored sessions, until restore() gives them their places. */
  #restoring: Map<string, GroupName> | undefined = new Map();

  constructor(deps: ShareGroupCursorsDeps) {
    this.#deps = deps;
  }

  came(name: GroupName): Promise<void> {
    return this.#changed(name);
  }

  left(name: GroupName): void {
    this.#noteChange(name);
  }

  joined(name: GroupName): void {
    const group = this.#deps.index.groupOf(name);
    if (group !== undefined) this.#deps.shares.wake(this.#deps.shares.backlogOf(group));
  }

  /** Members have come or gone. Resolves when the group's place is kept or deleted. Errors: StorageError. */
  async #changed(name: GroupName): Promise<void> {
    if (this.#restoring !== undefined) {
      this.#restoring.set(`${name.group}/${name.filter}`, name);
      return;
    }
    const { index, shares, cursors, ends } = this.#deps;
    const group = index.groupOf(name);
    if (group === undefined) {
      const gone = shares.forget(name);
      if (gone?.isDurable) await cursors.forget(gone);
      return;
    }
    const backlog = shares.backlogOf(group);
    const wanted = isDurable(group);
    // the others are to have what waits in the log
    if (wanted === backlog.isDurable || (!wanted && backlog.isBehind)) return;
    if (wanted) {
      backlog.becomeDurable(ends());
      backlog.cursorState = 'kept';
      await cursors.commitWhole(backlog);
      if (backlog.cursorState === 'kept' && cursors.committedOf(backlog) === undefined)
        throw new StorageError('UNAVAILABLE', 'the place of a share group could not be stored');
    } else {
      backlog.becomeTransient();
      await cursors.forget(backlog);
    }
  }

  /** Gives all groups their places when all sessions are back. Errors: StorageError, MetaError. */
  async restore(onProgress?: (text: string) => void): Promise<void> {
    const { index, shares, cursors, ahead, ends } = this.#deps;
    const names = this.#restoring;
    assert(names !== undefined, 'the groups of a start are restored once');
    this.#restoring = undefined;
    await ahead.take();
    for (const [done, name] of [...names.values()].entries()) {
      onProgress?.(`reading the cursors of share groups, ${done} of ${names.size} so far`);
      const group = index.groupOf(name);
      if (group === undefined || !isDurable(group)) continue;
      const backlog = shares.backlogOf(group);
      const places = await cursors.read(backlog.consumer, { beginnings: [] });
      backlog.becomeDurable(places, ahead.of(name, ends()));
      cursors.restored(backlog, places);
      shares.wake(backlog);
    }
  }

  /** Calls `#changed()` for callers that cannot wait, and logs its failure. */
  #noteChange(name: GroupName): void {
    this.#changed(name).catch((error: unknown) => {
      this.#deps.logger.warn(
        { ...name, error: errorMessage(error) },
        'the place of a share group could not be deleted',
      );
    });
  }

  *owners(): Generator<ShareBacklog> {
    for (const backlog of this.#deps.shares.backlogs()) if (backlog.isDurable) yield backlog;
  }

  /**
   * Deletes places that groups without a durable member need no more. No member comes or goes when the last message of
   * a group is handed out, so this has to look.
   */
  review(): void {
    for (const { isDurable: isKept, group, name } of this.#deps.shares.backlogs())
      if (isKept && !isDurable(group)) this.#noteChange(name);
  }
}

function isDurable(group: SharedGroup<GroupMember>): boolean {
  return group.members.some(({ session, qos }) => qos > 0 && session.lifetime === 'durable');
}
