import { describe, expect, it } from '@jest/globals';
import { MiB } from '@robustmq/stdx/byte-size';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import type { Leadership, Replication } from '../driver/raft-group-interface.js';
import { MetaError } from '../errors.js';
import type { CommandResult } from '../state/command.js';
import { encodeCommand } from '../state/command-codec.js';
import { keyFromText } from '../state/key-range.js';
import { MetaState } from '../state/kv-state-machine.js';
import type { MvccStore } from '../state/mvcc-store.js';
import { HistoryCompactor, type HistoryOptions } from './history-compactor.js';

/** A single-node group that applies proposals while it is the leader. */
class LoneGroup {
  readonly state = new MetaState();
  readonly compactions: number[] = [];
  duringProposal = () => {};
  #index = 0;
  #leadership: Leadership = { role: 'follower', term: 1, leader: undefined };
  #listener: (leadership: Leadership) => void = () => {};
  readonly #applied = new Set<() => void>();

  readonly replication = {
    onLeadership: (listener: (leadership: Leadership) => void) => {
      this.#listener = listener;
      listener(this.#leadership);
      return () => {};
    },
    propose: async (payload: Buffer, { onlyInTerm }: { onlyInTerm?: number } = {}) => {
      if (this.#leadership.role !== 'leader' || onlyInTerm !== this.#leadership.term) {
        throw new MetaError('NOT_LEADER', 'not this term');
      }
      this.duringProposal();
      const result = this.#apply(payload);
      if (result.kind === 'compacted') this.compactions.push(this.state.versions.compactedRevision);
      return result;
    },
  } as unknown as Replication<CommandResult>; // the compactor uses nothing else

  readonly onApplied = (listener: () => void) => {
    this.#applied.add(listener);
    return () => this.#applied.delete(listener);
  };

  lead(leadership: Leadership): void {
    this.#leadership = leadership;
    this.#listener(leadership);
  }

  /** Runs transactions that each write a new version of several keys. */
  put(times: number, keys = 1): void {
    const then = Array.from({ length: keys }, (_, n) => {
      const key = keyFromText(`k${n}`);
      return { op: 'put', key, value: Buffer.from('v'), lease: undefined, returns: 'nothing' } as const;
    });
    const body = { kind: 'transact', when: [], then, otherwise: [] } as const;
    const payload = encodeCommand({ timeMs: 1, identity: undefined, body });
    for (let i = 0; i < times; i++) this.#apply(payload);
  }

  #apply(payload: Buffer): CommandResult {
    const result = this.state.apply(payload, ++this.#index);
    for (const listener of this.#applied) listener();
    return result;
  }
}

function start({ revisionsMax = 1_000_000, bytesMax = 1024 * MiB }: Partial<HistoryOptions>) {
  const group = new LoneGroup();
  const clock = new ManualClock();
  const { replication, onApplied } = group;
  const compactor = new HistoryCompactor(
    { keepMs: 600_000, revisionsMax, bytesMax },
    { replication, onApplied, versions: () => group.state.versions, clock, logger: nullLogger },
  );
  return { group, clock, compactor };
}

describe('HistoryCompactor', () => {
  it('compacts by age, on the leader only', async () => {
    const { group, clock, compactor } = start({});
    group.put(100);
    await clock.advanceAndSettle(700_000);
    expect(group.compactions).toEqual([]);
    group.lead({ role: 'leader', term: 2 });
    group.put(50);
    await clock.advanceAndSettle(60_000);
    expect(group.compactions).toEqual([101]); // the revision of ten minutes ago, and nothing newer
    await clock.advanceAndSettle(600_000);
    expect(group.state.versions.compactedRevision).toBe(151);
    compactor.close();
    expect(clock.pendingTimers).toBe(0);
  });

  it('compacts by revision count, in several commands', async () => {
    const { group, clock, compactor } = start({ revisionsMax: 1_000 });
    group.lead({ role: 'leader', term: 2 });
    group.put(13_000);
    await clock.advanceAndSettle(60_000);
    expect(group.compactions).toHaveLength(5);
    expect(group.compactions.at(-1)).toBe(12_001);
    compactor.close();
  });

  it('compacts by heap size without waiting for the timer', async () => {
    const { group, clock, compactor } = start({ bytesMax: 3 * MiB });
    group.lead({ role: 'leader', term: 2 });
    for (let round = 0; round < 50; round++) {
      group.put(10, 120);
      await clock.advanceAndSettle(0);
    }
    const { versions } = group.state;
    expect(versionsKept(versions)).toBeLessThan(12_000); // of 60,000
    expect(versionsKept(versions)).toBeGreaterThan(5_000);
    expect(group.compactions.length).toBeLessThan(100); // not one for every write
    compactor.close();
  });

  it('keeps up with writers that add more during a command than it would compact', async () => {
    const { group, clock, compactor } = start({ bytesMax: 3 * MiB });
    group.lead({ role: 'leader', term: 2 });
    const sizes: number[] = [];
    group.duringProposal = () => {
      if (sizes.push(group.state.versions.historyBytes) <= 12) group.put(60, 120); // 2 MiB
    };
    group.put(100, 120);
    await clock.advanceAndSettle(0);
    expect(sizes.length).toBeGreaterThan(12);
    expect(Math.max(...sizes)).toBeLessThan(8 * MiB);
    compactor.close();
  });

  it('compacts an oversized revision only once there is a later one', async () => {
    const { group, clock, compactor } = start({ bytesMax: 100_000 });
    group.lead({ role: 'leader', term: 2 });
    group.put(1, 1_000);
    await clock.advanceAndSettle(0);
    expect(group.compactions).toEqual([2]);
    expect(group.state.versions.change(2)).toHaveLength(1_000);
    group.put(1);
    await clock.advanceAndSettle(0);
    expect(group.compactions).toEqual([2, 3]);
    compactor.close();
  });
});

function versionsKept(versions: MvccStore): number {
  let kept = 0;
  for (let revision = versions.compactedRevision; revision <= versions.revision; revision++)
    kept += versions.change(revision)?.length ?? 0;
  return kept;
}
