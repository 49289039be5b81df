// The recovery request that `recover` writes to a data directory. It lists the nodes that are declared lost.
//
// recover.json is one JSON object with `format` (1), `lost` (node ids) and `addresses` (the probed address by node id;
// absent in earlier versions). During a restore it has `restoring: true` instead. The file is written atomically, and
// deleted on completion. After a crash, the next start resumes a recovery but rejects a partial restore.

import { join } from 'node:path';
import { RuntimeError } from '@robustmq/node-runtime';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import type { Disk } from '@robustmq/wal';
import { writeJsonFile } from '../data-directory/atomic-json-write.js';

const FORMAT = 1;
const FILE = 'recover.json';
/** Each check wakes the thread pool of an idle node, and a recovery is rare. */
const POLL_INTERVAL_MS = 4_000;

export interface RecoveryRequest {
  /** Nodes that are permanently lost, including their disks. */
  readonly lost: readonly number[];
  /** The known addresses of these nodes. A node that responds at its address is not lost. */
  readonly addresses: ReadonlyMap<number, string>;
}

interface StoredRequest {
  readonly format: number;
  readonly lost: readonly number[];
  readonly addresses: Readonly<Record<string, unknown>>;
  readonly restoring: boolean;
}

export function requestPath(dataPath: string): string {
  return join(dataPath, FILE);
}

/** With `'restoring'`, writes the marker that blocks startup while a restore or an import is incomplete. */
export async function writeRequest(
  disk: Disk,
  dataPath: string,
  request: RecoveryRequest | 'restoring',
): Promise<void> {
  const what =
    request === 'restoring'
      ? { restoring: true }
      : { lost: request.lost, addresses: Object.fromEntries(request.addresses) };
  await writeJsonFile(disk, dataPath, FILE, { format: FORMAT, ...what });
}

export async function readRequest(disk: Disk, dataPath: string): Promise<RecoveryRequest | undefined> {
  const path = requestPath(dataPath);
  if (!(await disk.exists(path))) return undefined;
  const { format, lost, addresses = {}, restoring } = await parsed(disk, path);
  if (format === FORMAT && Array.isArray(lost) && lost.every(Number.isSafeInteger))
    return { lost, addresses: addressesIn(addresses) };
  if (format !== FORMAT || !restoring) throw unreadable(path);
  const message = `${dataPath} is incomplete, because \`restore\` or \`import\` was interrupted: empty it, and run that command again`;
  throw new RuntimeError('DATA_PATH_CORRUPT', message);
}

function addressesIn(written: StoredRequest['addresses']): ReadonlyMap<number, string> {
  return new Map(
    Object.entries(written).flatMap(([node, at]) => (typeof at === 'string' ? [[Number(node), at] as const] : [])),
  );
}

async function parsed(disk: Disk, path: string): Promise<Partial<StoredRequest>> {
  const file = await disk.open(path, 'read');
  try {
    const bytes = Buffer.alloc(await file.size());
    await file.read(bytes, 0);
    return JSON.parse(bytes.toString()) as Partial<StoredRequest>; // fields are validated before use
  } catch (cause) {
    throw unreadable(path, cause);
  } finally {
    await file.close();
  }
}

export async function removeRequest(disk: Disk, dataPath: string): Promise<void> {
  await disk.remove(requestPath(dataPath));
  await disk.syncDirectory(dataPath);
}

/**
 * Aborts `given` when a request file appears. A file is used because a failing node may not serve its ports, and a
 * signal would be ambiguous.
 */
export class RecoveryRequestWatch implements Disposable {
  readonly #controller = new AbortController();
  #timer: Timer | undefined;
  #isDisposed = false;

  constructor(dataPath: string, deps: { readonly disk: Disk; readonly clock: Clock }) {
    const poll = async () => {
      const exists = await deps.disk.exists(requestPath(dataPath)).catch(() => false);
      if (this.#isDisposed) return;
      if (exists) this.#controller.abort();
      else this.#timer = deps.clock.setTimer(POLL_INTERVAL_MS, () => void poll(), 'aligned');
    };
    void poll();
  }

  /** Aborts once a request file exists. */
  get given(): AbortSignal {
    return this.#controller.signal;
  }

  [Symbol.dispose](): void {
    this.#isDisposed = true;
    this.#timer?.cancel();
  }
}

function unreadable(path: string, cause?: unknown): RuntimeError {
  const message = `${path} cannot be read: run \`recover\` again, or remove the file to start without recovery`;
  return new RuntimeError('DATA_PATH_CORRUPT', message, { cause });
}
