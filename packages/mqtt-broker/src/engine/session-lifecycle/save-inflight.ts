// Saves the in-flight QoS 1 messages of all sessions at a graceful shutdown. A session that is not saved recovers as
// after a crash.

import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import { waitAtMost } from '@robustmq/stdx/pause';
import type { Qos2SessionLog } from '../../sessions/state/qos2-session-log.js';
import type { Session } from '../../sessions/state/session.js';

interface SaveInflightDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly sessionLog: Pick<Qos2SessionLog, 'appendSaved'>;
  readonly onSaved: (session: Session) => void;
}

/** How much of the shutdown deadline the saving may use. */
const SAVE_MS_MAX = 3000;
/** Messages and sessions per write, which amounts to a few megabytes at most. */
const BATCH_SIZE = 32_768;

/**
 * The sessions must be offline. No snapshot of the session log may follow, because it would supersede what is saved
 * here. Never rejects.
 */
export async function saveInflight(sessions: Iterable<Session>, deps: SaveInflightDeps): Promise<void> {
  const { clock, logger, sessionLog, onSaved } = deps;
  const deadlineMs = clock.now() + SAVE_MS_MAX;
  let writes: Promise<void>[] = [];
  let size = 0;
  let unsaved = 0;
  const flush = async (): Promise<void> => {
    if (writes.length > 0) await waitAtMost(clock, Math.max(0, deadlineMs - clock.now()), Promise.allSettled(writes));
    writes = [];
    size = 0;
  };
  for (const session of sessions) {
    const { durable } = session;
    if (!durable?.holdsPacketIds || !session.keepsInflight) continue;
    unsaved++;
    const saved = clock.now() < deadlineMs && durable.isLogged ? durable.saveInflight() : undefined;
    if (saved === undefined) continue;
    const onStored = (): void => {
      unsaved--;
      onSaved(session);
    };
    writes.push(sessionLog.appendSaved(session, saved).then(onStored));
    size += 1 + saved.order.length;
    if (size >= BATCH_SIZE) await flush();
  }
  await flush();
  if (unsaved > 0)
    logger.warn(
      { sessions: unsaved },
      'the in-flight state of some sessions could not be saved: no message is lost, but their clients may get duplicates',
    );
}
