import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import { forEachTimeSliced } from '@robustmq/stdx/time-sliced-loop';
import type { Entry, LogPosition, SnapshotMetadata } from '../core/types.js';
import type { AppliedState, ApplyBatch, StateMachine, StateSnapshot } from '../driver/state-machine-interface.js';
import { MetaError, REPAIR_OR_REPLACE } from '../errors.js';
import type { CommandResult } from '../state/command.js';
import { MetaState } from '../state/kv-state-machine.js';
import { WatchHub } from '../state/watch-hub.js';
import type { LevelDatabase } from './level-database.js';
import { LevelStateStore } from './level-state-store.js';
import { ReopeningDatabase, type ReopeningDeps } from './reopen-after-disk-full.js';
import { decodeStateStream, encodeStateStream } from './snapshot-stream-codec.js';
import type { StateBackup } from './state-backup.js';
import type { StoredHeader } from './state-header.js';
import type { StoredRecord } from './state-row-reader.js';

/**
 * Called after each applied batch with the commands' results in order, and with no results after a snapshot is
 * installed.
 */
export type ApplyListener = (results: readonly CommandResult[]) => void;

const BEFORE_THE_LOG: AppliedState = { index: 0, term: 0, membership: undefined };

/**
 * The Raft state machine for metadata. It applies entries in memory and writes them to LevelDB in the background.
 *
 * A result is returned as soon as it is in memory, because the entry is durable on a quorum and is replayed after a
 * restart. The database always holds the state as of some applied entry.
 */
export class MetaStateMachine implements StateMachine<CommandResult> {
  readonly watches = new WatchHub(() => this.#state.versions);
  readonly #store: LevelStateStore;
  readonly #clock: Clock;
  readonly #listeners = new Set<ApplyListener>();
  #state: MetaState;
  #applied: AppliedState = BEFORE_THE_LOG;
  #keepCopy: (() => Promise<void>) | undefined;

  private constructor(store: LevelStateStore, clock: Clock) {
    this.#clock = clock;
    this.#store = store;
    this.#state = new MetaState(store);
  }

  /**
   * Loads and validates the database, and takes ownership of it. Rejects with DAMAGED or DIRECTORY_MISMATCH. With
   * `reopening`, writes wait for space on a full disk instead of failing. `onLoaded` periodically receives the number
   * of loaded records.
   */
  static async open(
    db: LevelDatabase,
    clock: Clock,
    reopening?: ReopeningDeps,
    onLoaded: (records: number) => void = () => {},
  ): Promise<MetaStateMachine> {
    const store = await LevelStateStore.open(new ReopeningDatabase(db, reopening), clock);
    const machine = new MetaStateMachine(store, clock);
    const stored = await store.load();
    if (stored) {
      const records = withProgress(stored.records(), onLoaded);
      await loadState(machine.#state, stored.header, records, clock);
      machine.#applied = stored.header.applied;
    }
    return machine;
  }

  get applied(): AppliedState {
    return this.#applied;
  }

  /** Do not cache the state, because installing a snapshot replaces it. */
  get state(): MetaState {
    return this.#state;
  }

  get stateBytes(): number {
    return this.#state.versions.storedBytes;
  }

  /** The bytes that are applied but not yet written to the database. */
  get pendingBytes(): number {
    return this.#store.pendingBytes;
  }

  get isFull(): boolean {
    return this.#store.isFull;
  }

  /** See LevelStateStore. */
  tableBytes(): Promise<number> {
    return this.#store.tableBytes();
  }

  compactTables(): Promise<void> {
    return this.#store.compactTables();
  }

  stopWaitingForSpace(): void {
    this.#store.stopWaitingForSpace();
  }

  onApplied(listener: ApplyListener): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /**
   * Applies a batch. It is synchronous until the commit, so readers and the store never see a partial batch. The driver
   * bounds the batch size.
   */
  async apply(batch: ApplyBatch): Promise<readonly CommandResult[]> {
    const results: CommandResult[] = [];
    for (const entry of batch.entries) {
      if (entry.index <= this.#applied.index) continue; // already applied
      this.#applyEntry(entry, results);
    }
    const { index, term } = this.#applied;
    this.#applied = { index, term, membership: batch.membership };
    if (results.length > 0) {
      for (const listener of this.#listeners) listener(results);
      this.watches.changed();
    }
    await this.#store.commit(this.#header());
    return results;
  }

  async flush(): Promise<LogPosition> {
    const reached = position(this.#applied);
    await this.#store.flush();
    return reached;
  }

  /** Unlike flush(), waits only for the changes applied so far, and not at all on a full disk. */
  async persist(): Promise<void> {
    try {
      await (await this.#store.view()).close();
    } catch (error) {
      if (!(error instanceof MetaError) || error.code !== 'NO_SPACE') throw error;
    }
  }

  async snapshot(): Promise<StateSnapshot> {
    const view = await this.#store.view();
    const { index, term, membership } = view.header.applied;
    assert(membership !== undefined, 'a state that was written knows its membership');
    return {
      metadata: { index, term, membership },
      chunks: () => encodeStateStream(view),
      release: () => view.close(),
    };
  }

  copyTo(copy: StateBackup): void {
    this.#keepCopy = () => copy.write(this.stateBytes, () => this.snapshot());
  }

  get keepCopy(): (() => Promise<void>) | undefined {
    return this.#keepCopy;
  }

  async restore(metadata: SnapshotMetadata, chunks: AsyncIterable<Buffer>): Promise<void> {
    const { header, records } = await decodeStateStream(chunks);
    const { index, term } = header.applied;
    if (index !== metadata.index || term !== metadata.term) {
      throw new MetaError(
        'DAMAGED',
        `The snapshot has index ${index}, term ${term}, but was announced with index ${metadata.index}, term ${metadata.term}.`,
      );
    }
    const applied: AppliedState = { index, term, membership: metadata.membership };
    const next = new MetaState(this.#store);
    next.loadHeader(header.state);
    await this.#store.replace({ ...header, applied }, loadingInto(next, records, this.#clock), () =>
      finishLoading(next, header),
    );
    this.#state = next;
    this.#applied = applied;
    for (const listener of this.#listeners) listener([]); // an awaited revision may now be available
    this.watches.changed();
  }

  async close(): Promise<void> {
    await this.#store.close();
  }

  #applyEntry(entry: Entry, results: CommandResult[]): void {
    assert(entry.index === this.#applied.index + 1, 'entries are applied without a gap');
    if (entry.kind === 'command') results.push(this.#state.apply(entry.payload, entry.index));
    this.#applied = { index: entry.index, term: entry.term, membership: this.#applied.membership };
  }

  #header(): StoredHeader {
    return { applied: this.#applied, state: this.#state.header, digest: this.#state.digest };
  }
}

function position({ index, term }: LogPosition): LogPosition {
  return { index, term };
}

async function loadState(
  state: MetaState,
  header: StoredHeader,
  records: AsyncIterable<readonly StoredRecord[]>,
  clock: Clock,
): Promise<void> {
  state.loadHeader(header.state);
  for await (const _rows of loadingInto(state, records, clock));
  finishLoading(state, header);
}

async function* withProgress(
  records: AsyncIterable<readonly StoredRecord[]>,
  onLoaded: (records: number) => void,
): AsyncGenerator<readonly StoredRecord[]> {
  let count = 0;
  for await (const rows of records) {
    yield rows;
    count += rows.length;
    onLoaded(count);
  }
}

async function* loadingInto(
  state: MetaState,
  records: AsyncIterable<readonly StoredRecord[]>,
  clock: Clock,
): AsyncGenerator<readonly StoredRecord[]> {
  for await (const rows of records) {
    for (const [key, record] of rows) state.loadRecord(key, record);
    yield rows;
  }
  await forEachTimeSliced(clock, state.versions.indexLoaded(), () => {});
}

function finishLoading(state: MetaState, header: StoredHeader): void {
  const { records, sum } = state.digest;
  if (records !== header.digest.records || sum !== header.digest.sum) {
    throw new MetaError(
      'DAMAGED',
      `The state holds ${records} records where ${header.digest.records} were written, or their checksums differ. ` +
        `It cannot be trusted. ${REPAIR_OR_REPLACE}`,
    );
  }
  state.finishLoading(header.state);
}
