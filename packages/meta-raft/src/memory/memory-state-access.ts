import { MiB } from '@robustmq/stdx/byte-size';
import type { Clock } from '@robustmq/stdx/clock';
import type { ProposedCommand, StateAccess } from '../client/state-access-interface.js';
import { MetaError } from '../errors.js';
import { LeaseDeadlines } from '../service/lease-deadlines.js';
import type { Command, CommandResult } from '../state/command.js';
import { encodeCommand, stampCommand } from '../state/command-codec.js';
import { MetaState } from '../state/kv-state-machine.js';
import type { LeaseId } from '../state/record-codec.js';
import { leaseNotFound } from '../state/transaction.js';
import { WatchHub } from '../state/watch-hub.js';

/** The history size limit, and the fraction that is retained after the limit is exceeded. */
const HISTORY_BYTES_MAX = 16 * MiB;
const HISTORY_RETAINED_FRACTION = 0.9;

/** State access without Raft, disk or network. A command is applied as soon as it is proposed. */
export class MemoryStateAccess implements StateAccess {
  readonly state = new MetaState();
  readonly watches = new WatchHub(() => this.state.versions);
  readonly #clock: Clock;
  readonly #leases: LeaseDeadlines;
  #index = 0;
  #isReachable = true;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#leases = new LeaseDeadlines({
      clock,
      expire: async ({ id, grantIndex }) => {
        this.#apply({ body: { kind: 'expire-lease', id, grantIndex } });
      },
    });
    this.#leases.lead(1, []);
  }

  async propose(command: ProposedCommand): Promise<CommandResult> {
    this.#checkReachable();
    return this.#apply(command);
  }

  async submit(command: Buffer): Promise<CommandResult> {
    this.#checkReachable();
    return this.#applyEncoded(command);
  }

  proposeHere(command: Buffer): Promise<CommandResult> {
    return this.submit(command);
  }

  async readBarrier(): Promise<void> {
    this.#checkReachable();
  }

  async keepLeaseAlive(id: LeaseId): Promise<{ readonly ttlMs: number }> {
    this.#checkReachable();
    const kept = this.#leases.keepAlive(id);
    if (kept.outcome !== 'renewed') throw notFound(id);
    return { ttlMs: kept.ttlMs };
  }

  keepLeaseAliveHere(id: LeaseId): Promise<{ readonly ttlMs: number }> {
    return this.keepLeaseAlive(id);
  }

  async leaseRemaining(id: LeaseId): Promise<{ readonly remainingMs: number }> {
    this.#checkReachable();
    const remainingMs = this.#leases.remainingMs(id);
    if (remainingMs === undefined) throw notFound(id);
    return { remainingMs };
  }

  setReachability(reachability: 'reachable' | 'unreachable'): void {
    this.#isReachable = reachability === 'reachable';
  }

  close(): void {
    this.#leases.follow();
  }

  /** Applies a command through the codec, so that a command that a real log cannot encode fails here too. */
  #apply({ body, identity }: ProposedCommand): CommandResult {
    const command: Command = { timeMs: 0, identity, body };
    return this.#applyEncoded(encodeCommand(command));
  }

  #applyEncoded(command: Buffer): CommandResult {
    stampCommand(command, this.#clock.wallTime());
    const result = this.state.apply(command, ++this.#index);
    this.#followLeases(result);
    this.watches.changed();
    this.#boundHistory();
    return result;
  }

  #boundHistory(): void {
    const { versions } = this.state;
    if (versions.historyBytes <= HISTORY_BYTES_MAX) return;
    const revision = versions.revisionLeaving(HISTORY_BYTES_MAX * HISTORY_RETAINED_FRACTION);
    if (revision > versions.compactedRevision) this.#apply({ body: { kind: 'compact', revision } });
  }

  #followLeases(result: CommandResult): void {
    const granted = result.kind === 'lease-granted' ? this.state.leases.get(result.id) : undefined;
    if (granted) this.#leases.granted(granted);
    if (result.kind === 'lease-revoked') this.#leases.removed(result.id);
  }

  #checkReachable(): void {
    if (this.#isReachable) return;
    throw new MetaError('UNAVAILABLE', 'The metadata service was made unreachable by the test. Nothing was done.');
  }
}

function notFound(id: LeaseId): MetaError {
  return new MetaError('LEASE_NOT_FOUND', leaseNotFound(id).message);
}
