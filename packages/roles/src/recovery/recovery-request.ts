// The recovery request that `recover` writes to a data directory. It lists the nodes that are declared lost.
//
// recover.json is one JSON object with `format` (1), `lost` (node ids) and `addresses` (the probed address by node id;
// absent in earlier versions). During a restore it has `restoring: true` instead. The file is written atomically, and
// deleted on completion. After a crash, the next start resumes a recovery but rejects a partial restore.

import { join } from 'node:path';
import { RuntimeError } from '@robustmq/node-runtime';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import type { Disk } from '@robustmq/wal';
import { writeJsonFile } from '../data-directory/json-file.js';

const FORMAT = 1;
const FILE = 'recover.json';
/** The interval at which a running node checks for a request. */
const LOOK_EVERY_MS = 1_000;

export interface RecoveryOrder {
  /** Nodes that are permanently lost, including their disks. */
  readonly lost: readonly number[];
  /** The known addresses of these nodes. A node that responds at its address is not lost. */
  readonly addresses: ReadonlyMap<number, string>;
}

interface WrittenOrder {
  readonly format: number;
  readonly lost: readonly number[];
  readonly addresses: Readonly<Record<string, unknown>>;
  readonly restoring: boolean;
}

export function orderPath(dataPath: string): string {
  return join(dataPath, FILE);
}

export async function writeOrder(disk: Disk, dataPath: string, order: RecoveryOrder | 'restoring'): Promise<void> {
  const what =
    order === 'restoring' ? { restoring: true } : { lost: order.lost, addresses: Object.fromEntries(order.addresses) };
  await writeJsonFile(disk, dataPath, FILE, { format: FORMAT, ...what });
}

export async function readOrder(disk: Disk, dataPath: string): Promise<RecoveryOrder | undefined> {
  const path = orderPath(dataPath);
  if (!(await disk.exists(path))) return undefined;
  const { format, lost, addresses = {}, restoring } = await parsed(disk, path);
  if (format === FORMAT && Array.isArray(lost) && lost.every(Number.isSafeInteger))
    return { lost, addresses: addressesIn(addresses) };
  if (format !== FORMAT || !restoring) throw unreadable(path);
  const message = `${dataPath} was restored in part only, because that was cut short: empty it, and run \`restore\` again`;
  throw new RuntimeError('DATA_PATH_CORRUPT', message);
}

function addressesIn(written: WrittenOrder['addresses']): ReadonlyMap<number, string> {
  return new Map(
    Object.entries(written).flatMap(([node, at]) => (typeof at === 'string' ? [[Number(node), at] as const] : [])),
  );
}

async function parsed(disk: Disk, path: string): Promise<Partial<WrittenOrder>> {
  const file = await disk.open(path, 'read');
  try {
    const bytes = Buffer.alloc(await file.size());
    await file.read(bytes, 0);
    return JSON.parse(bytes.toString()) as Partial<WrittenOrder>; // fields are validated before use
  } catch (cause) {
    throw unreadable(path, cause);
  } finally {
    await file.close();
  }
}

export async function removeOrder(disk: Disk, dataPath: string): Promise<void> {
  await disk.remove(orderPath(dataPath));
  await disk.syncDirectory(dataPath);
}

/**
 * Aborts `given` when a request file appears. A file is used because a failing node may not serve its ports, and a
 * signal would be ambiguous.
 */
export class OrderWatch implements Disposable {
  readonly #given = new AbortController();
  #timer: Timer | undefined;
  #isOver = false;

  constructor(dataPath: string, deps: { readonly disk: Disk; readonly clock: Clock }) {
    const look = async () => {
      const isThere = await deps.disk.exists(orderPath(dataPath)).catch(() => false);
      if (this.#isOver) return;
      if (isThere) this.#given.abort();
      else this.#timer = deps.clock.setTimer(LOOK_EVERY_MS, () => void look());
    };
    void look();
  }

  get given(): AbortSignal {
    return this.#given.signal;
  }

  [Symbol.dispose](): void {
    this.#isOver = true;
    this.#timer?.cancel();
  }
}

function unreadable(path: string, cause?: unknown): RuntimeError {
  const message = `${path} cannot be read: run \`recover\` again, or remove the file to start without`;
  return new RuntimeError('DATA_PATH_CORRUPT', message, { cause });
}
