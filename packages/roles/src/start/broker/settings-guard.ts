// Checks the start of a broker against the record of its last settings, and keeps that record up to date.

import type { MetaClient } from '@robustmq/meta-raft/client';
import type { RunningBroker } from '@robustmq/mqtt-broker/internal';
import { limitedSignal, RuntimeError } from '@robustmq/node-runtime';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { SerialQueue } from '@robustmq/stdx/serial-queue';
import type { Node } from '../../node/node.js';
import type { Candidate, Reloadable } from '../../reload/reloader.js';
import { limitsAfter } from '../../settings/change-check.js';
import {
  type FoundSettings,
  type LastSettings,
  readLastSettings,
  rewriteLastSettings,
  writeLastSettings,
} from '../../settings/last-settings.js';
import { assertKnownClaims, describeStart, editableSettings, presumedSettings } from '../../settings/start-check.js';
import {
  type AccessSettings,
  assertKeepsRules,
  pluginsAuthorize,
  rulesRecordOf,
} from '../../settings/vanished-rules.js';

const WRITE_MS_MAX = 5_000;

export class SettingsGuard {
  readonly #node: Node;
  readonly #meta: MetaClient;
  readonly #writes = new SerialQueue();
  /** The record as last read or decided. */
  #found: FoundSettings | undefined;
  /** `failed` makes review() repeat the write. */
  #write: 'done' | 'running' | 'failed' = 'done';
  #hasCheckedOwnSettings = false;

  constructor(node: Node, meta: MetaClient) {
    this.#node = node;
    this.#meta = meta;
  }

  /** Call it before each broker instance starts, and before it records anything. Errors: MetaError. */
  async read(): Promise<void> {
    if (this.#found?.isOwn) return; // only this node writes its record
    const { config, forgottenFile } = this.#node;
    this.#found = (await readLastSettings(this.#meta, config.node_id)) ?? presumedSettings(forgottenFile);
    // What was inferred from the data of 0.14.0 is stored, because this start overwrites the evidence.
    if (this.#found?.isOwn) await this.#record(this.#found.record);
  }

  /**
   * Holds back the shorter time limits that nobody has confirmed, and refuses a mistyped claim, which a standby would
   * otherwise find only at a takeover. After the first call, reloads do both. Errors: CONFIG_INVALID, MetaError.
   */
  async checkOwnSettings(): Promise<void> {
    const record = this.#found?.record;
    if (this.#hasCheckedOwnSettings || record?.limits === undefined) return;
    await this.#checkClaims(record);
    this.#hasCheckedOwnSettings = true;
    const checked = await this.#node.reloader.checkStart(record.limits);
    for (const warning of describeStart(record, checked)) this.#node.log.warn(warning);
  }

  /**
   * Call it before the broker applies a setting. Call the result once the plug-ins have started. Errors of both:
   * CONFIG_INVALID, MetaError.
   */
  async checkAccess(): Promise<(broker: RunningBroker) => Promise<Reloadable>> {
    const { loaded, settings } = this.#node;
    const before = this.#found;
    const starting = { loaded, own: settings.own, revision: settings.source?.revision };
    await assertKeepsRules(before, starting, this.#meta);
    if (before && settings.source === undefined) await this.#checkClaims(before.record);
    return async (broker) => {
      const plugins = { pluginsAuthorize: pluginsAuthorize(this.#node.config, broker) };
      await assertKeepsRules(before, { ...starting, ...plugins }, this.#meta);
      await this.#record(this.#describe({ ...starting, ...plugins }, settings.requested));
      this.#hasCheckedOwnSettings = true;
      return {
        // A reload does not wait for the metadata, so that a new rule also applies in a partition.
        apply: async (_, { source, ...next }) =>
          void this.#record(this.#describe({ ...next, revision: source?.revision, ...plugins }, next.loaded)),
      };
    };
  }

  /** Records the limits of a reload, also on a standby. It waits, because a restart may follow their confirmation. */
  async onReload({ loaded }: Pick<Candidate, 'loaded'>): Promise<void> {
    if (this.#found === undefined) return;
    const { record, isOwn } = this.#found;
    const limits = limitsAfter(record.limits, loaded);
    const isChanged = Object.entries(limits).some(([key, value]) => record.limits?.[key] !== value);
    // The file that another node has recorded is not the one that this node must keep.
    if (isChanged) await this.#record({ ...record, limits, ...(!isOwn && { file: undefined }) });
  }

  /** A standby may be restarted again before it has served, and must then recognize a shorter limit too. */
  onStandby(): void {
    const { reloader, settings } = this.#node;
    void reloader.exclusive(() => this.onReload({ loaded: settings.requested }));
  }

  review(): void {
    if (this.#write === 'failed' && this.#found) void this.#record(this.#found.record);
  }

  #describe(settings: AccessSettings, requested: Candidate['loaded']): LastSettings {
    const limits = limitsAfter(this.#found?.record.limits, requested);
    return { ...rulesRecordOf(settings), limits, ...editableSettings(settings.loaded.config) };
  }

  /** A record that cannot be written may be outdated, so it cannot show that a claim is new. */
  async #checkClaims(record: LastSettings): Promise<void> {
    await assertKnownClaims(record, this.#node.loaded, this.#meta).catch(async (error: unknown) => {
      if (!(error instanceof RuntimeError) || (await this.#isWritable())) throw error;
      this.#node.log.warn(error.message);
    });
  }

  /** Never rejects, so that a node with a full disk can start and reload. */
  async #record(record: LastSettings): Promise<void> {
    this.#found = { record, isOwn: true };
    this.#write = 'running';
    await this.#writes.run(async () => {
      // A later record replaces those that still wait, so that they do not accumulate during an outage.
      if (this.#found?.record === record) this.#write = (await this.#tryWrite(record)) ? 'done' : 'failed';
    });
  }

  #tryWrite(record: LastSettings): Promise<boolean> {
    return this.#succeeds((signal) =>
      writeLastSettings(this.#meta, { nodeId: this.#node.config.node_id, record, signal }),
    );
  }

  #isWritable(): Promise<boolean> {
    return this.#succeeds((signal) => rewriteLastSettings(this.#meta, this.#node.config.node_id, signal));
  }

  async #succeeds(write: (signal: AbortSignal) => Promise<void>): Promise<boolean> {
    const { clock, log } = this.#node;
    const { signal, end } = limitedSignal({ afterMs: WRITE_MS_MAX, clock });
    try {
      await write(signal);
      return true;
    } catch (error) {
      log.debug(`the settings were not recorded for the next start: ${errorMessage(error)}`);
      return false;
    } finally {
      end();
    }
  }
}
