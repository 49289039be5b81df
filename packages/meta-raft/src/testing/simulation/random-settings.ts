// Picks random settings for a simulation. Every limit is small in some seeds, so that truncated batches, full windows,
// snapshots and compaction occur often.

import { KiB, MiB } from '@robustmq/stdx/byte-size';
import type { Prng } from '@robustmq/stdx/prng';
import { idleHeartbeatTicksOf } from '../../core/config.js';
import type { NodeId } from '../../core/types.js';
import type { GroupName } from '../../driver/group-id.js';
import type { NodeSettings } from './sim-node.js';

const REQUEST_TIMEOUT_MS = 4_000;

export function randomSettings(
  prng: Prng,
  ids: readonly NodeId[],
  seed: number,
): Omit<NodeSettings, 'groups' | 'judged'> {
  return {
    // Other nodes join only through membership changes.
    founders: prng.chance(0.3) ? ids.slice(0, 3) : ids,
    tickMs: 50,
    core: {
      ...timingOf(prng.pick([6, 12, 12]), seed),
      appendBytesMax: prng.pick([1, 500, 256 * KiB]),
      inflight: { messagesMax: prng.pick([1, 3, 64]), bytesMax: prng.pick([200, 4 * MiB]) },
      uncommittedBytesMax: prng.pick([2 * KiB, 32 * MiB]),
      applyBytesMax: prng.pick([1, 500, MiB]),
      readsMax: prng.pick([2, 1024]),
    },
    group: {
      callTimeoutMs: REQUEST_TIMEOUT_MS,
      proposalsMax: 16_384,
      readsMax: 16_384,
      inboxMax: prng.pick([8, 4096]),
      batchBytesMax: prng.pick([1, 256 * KiB]),
      compaction: prng.pick([
        { entriesMax: 30, bytesMax: MiB, entriesKept: 5 },
        { entriesMax: 200, bytesMax: MiB, entriesKept: 100 },
        { entriesMax: 10_000, bytesMax: 64 * MiB, entriesKept: 5_000 },
      ]),
    },
    history: prng.pick([
      { keepMs: 5_000, revisionsMax: 50, bytesMax: 256 * MiB },
      { keepMs: 20_000, revisionsMax: 100_000, bytesMax: 100 * KiB },
      { keepMs: 3_600_000, revisionsMax: 100_000, bytesMax: 256 * MiB },
    ]),
    requestTimeoutMs: REQUEST_TIMEOUT_MS,
    space: { reserveBytes: 64 * KiB, ballastBytes: 16 * KiB, checkMs: 1_000 },
    logFileBytes: prng.pick([16 * KiB, 256 * KiB]),
  };
}

/** Picks the groups. It uses a separate generator, so that the choice does not affect a seed's other settings. */
export function randomGroups(prng: Prng): Pick<NodeSettings, 'groups' | 'judged'> {
  const groups: readonly GroupName[] = prng.chance(0.4) ? ['metadata', 'mqtt', 'offset'] : ['metadata'];
  return { groups, judged: prng.pick(groups) };
}

/** Every seventh seed has the idle behavior of a server. In the others, each tick has a timer. */
function timingOf(electionTicks: number, seed: number) {
  const timing = { electionTicks, heartbeatTicks: 2 };
  return seed % 7 === 0 ? { ...timing, idleHeartbeatTicks: idleHeartbeatTicksOf(2, electionTicks) } : timing;
}
