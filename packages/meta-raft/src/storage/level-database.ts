import { existsSync } from 'node:fs';
import { MessageChannel } from 'node:worker_threads';
import { requireSpareDescriptors } from '@robustmq/stdx/file-descriptor-limit';
import { breakFileLock, guardWrite } from '@robustmq/wal';
import {
  type BatchOperation,
  isLevelLocked,
  type OnVerifying,
  undoInterruptedCreation,
  verifyLevelFiles,
  writeLevelBatch,
} from '@robustmq/wal/internal';
import type { Level } from 'level';
import { MetaError, REPAIR_OR_REPLACE } from '../errors.js';
import { isShortage, shortageError } from './disk-full-errors.js';

/** The part of a Level database (string keys, Buffer values) that the state store uses. */
export interface LevelDatabase
  extends Pick<Level<string, Buffer>, 'iterator' | 'get' | 'snapshot' | 'clear' | 'close'>,
    Partial<LevelTables> {
  /** Writes atomically. With `sync`, the batch survives a power loss once it resolves. */
  batch(operations: readonly BatchOperation<string>[], options?: { readonly sync: boolean }): Promise<void>;
}

/** Methods that LevelDB has and an in-memory database lacks. */
interface LevelTables {
  /** Resolves with the size of the tables between two keys, excluding data that is still in LevelDB's log. */
  approximateSize(start: string, end: string): Promise<number>;
  /** Rewrites the tables between two keys, dropping deleted and overwritten data. */
  compactRange(start: string, end: string): Promise<void>;
  /** Frees values that an iterator has returned. They are empty afterwards. */
  freeValues(values: readonly Buffer[]): void;
}

/**
 * Opens or creates a LevelDB. Rejects with DIRECTORY_MISMATCH if another process has locked it, NO_SPACE if the disk is
 * full or no file descriptors are left, and DAMAGED if it is unreadable.
 */
export async function openLevelDatabase(directory: string, onProgress?: OnVerifying): Promise<LevelDatabase> {
  // Loaded on first use, so that a bundle that never opens a database does not need the native addon.
  const { default: level } = await import('level');
  try {
    requireSpareDescriptors();
    await undoInterruptedCreation(directory);
  } catch (error) {
    throw openingFailed(directory, error);
  }
  await breakFileLock(`${directory}/LOCK`);
  await verify(directory, onProgress);
  // The constructor fails if the addon is missing, which must not be reported as damage.
  const db = new level.Level<string, Buffer>(directory, { keyEncoding: 'utf8', valueEncoding: 'buffer' });
  await db.open().catch((error: unknown) => {
    throw openingFailed(directory, error);
  });
  const tables = db as typeof db & Omit<LevelTables, 'freeValues'>; // the type of `level` omits the native methods
  return {
    get: db.get.bind(db),
    iterator: db.iterator.bind(db),
    snapshot: db.snapshot.bind(db),
    close: db.close.bind(db),
    approximateSize: tables.approximateSize.bind(db),
    batch: (operations, options) => writeLevelBatch(db, operations, options?.sync ?? false),
    clear: (range: object = {}) => guardWrite(directory, () => db.clear(range)),
    compactRange: (start, end) => guardWrite(directory, () => tables.compactRange(start, end)),
    freeValues,
  };
}

/**
 * No batch counts as synced, so a broken record of LevelDB's log passes. The state's digest detects a missing batch, and
 * the Raft log has the last ones again.
 */
async function verify(directory: string, onProgress: OnVerifying | undefined): Promise<void> {
  const options = { isSynced: () => false, readsTables: true, isLocked: () => isDatabaseLocked(directory), onProgress };
  const verdict = await verifyLevelFiles(directory, options).catch((error: unknown) => {
    throw openingFailed(directory, error);
  });
  if (verdict.kind === 'locked') throw inUse(directory);
  if (verdict.kind === 'damaged') throw damaged(directory, verdict.problem);
}

export async function isDatabaseLocked(directory: string): Promise<boolean> {
  if (!existsSync(directory)) return false;
  const { default: level } = await import('level');
  return await isLevelLocked(directory, level.Level);
}

/**
 * LevelDB returns each value in a separate allocation, outside the JavaScript heap. A scan creates too little garbage
 * on the heap to trigger a collection, so these allocations pile up, and glibc never returns their pages to the system.
 * Node 20 lacks ArrayBuffer.transfer(), but a transfer to a closed port also frees a buffer immediately.
 */
function freeValues(values: readonly Buffer[]): void {
  const unshared = values.filter((value) => value.length === value.buffer.byteLength);
  const { port1 } = new MessageChannel();
  port1.close();
  port1.postMessage(
    undefined,
    unshared.map(({ buffer }) => buffer as ArrayBuffer), // LevelDB never returns a SharedArrayBuffer
  );
}

function openingFailed(directory: string, error: unknown): MetaError {
  const cause = error instanceof Error && error.cause ? error.cause : error;
  const code = (cause as { readonly code?: unknown }).code; // errors of abstract-level carry a code
  if (code === 'LEVEL_LOCKED') return inUse(directory, { cause });
  if (isShortage(cause)) return shortageError(cause, ` in ${directory}`);
  return damaged(directory, cause instanceof Error ? cause.message : String(cause), { cause });
}

function inUse(directory: string, options: ErrorOptions = {}): MetaError {
  const message = `The metadata state in ${directory} is in use by another process. Stop it, or give this node a directory of its own.`;
  return new MetaError('DIRECTORY_MISMATCH', message, options);
}

function damaged(directory: string, why: string, options: ErrorOptions = {}): MetaError {
  return new MetaError(
    'DAMAGED',
    `The metadata state in ${directory} cannot be opened: ${why}. ${REPAIR_OR_REPLACE}`,
    options,
  );
}
