// Imports the sessions, queued messages and retained messages of another broker into empty stores.

import { type BrokerOptions, resolveBrokerOptions } from './api/options/options.js';
import { createPlan, type ImportReport } from './operations/import/import-plan.js';
import type { ImportSource } from './operations/import/import-source.js';
import { type ImportStores, writeImport } from './operations/import/write-import.js';

export interface ImportOptions extends Pick<BrokerOptions, 'engine' | 'limits'> {
  /** Maps the client id of a bridge on the source broker to the bridge that takes over its queue. */
  readonly bridges?: ReadonlyMap<string, string>;
  readonly nowMs: number;
}

export interface PlannedImport {
  readonly report: ImportReport;
  /**
   * Reads the source again and writes its data to the stores. No broker may be running on the stores. Errors:
   * INVALID_OPTION, StorageError, MetaError.
   */
  write(stores: ImportStores): Promise<void>;
}

/** Reads the whole source and writes nothing. Errors: INVALID_OPTION, and those of the source. */
export function planImport(source: ImportSource, options: ImportOptions): PlannedImport {
  const { bridges = new Map(), nowMs, ...broker } = options;
  const { engine, limits } = resolveBrokerOptions(broker);
  const plan = createPlan(source, { engine, packetBytesMax: limits.packetBytesMax, bridges, nowMs });
  return { report: plan.report, write: (stores) => writeImport(plan, stores) };
}
