// Copies the intact parts of a LevelDB's logs and tables. LevelDB's own repair checks no checksums, so it would keep
// altered values. It can build a manifest for this copy.

import { copyFile, readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { readPieces, TableScanner, withFile } from './file-scans.js';
import { framed, RecordAssembler } from './log-format.js';
import { emptyBlock } from './table-format.js';
import { dataFilesOf, listLiveFiles } from './verification.js';

/** Returns the bytes that it left out, not counting missing files. `target` must be an empty directory. */
export async function copyIntactLevelFiles(directory: string, target: string): Promise<number> {
  const inventory = await listLiveFiles(directory);
  const listed = inventory?.kind === 'listed' ? inventory : undefined;
  const scanner = new TableScanner();
  let damagedBytes = 0;
  for (const { kind, name } of listed?.files ?? dataFilesOf(await readdir(directory))) {
    const from = join(directory, name);
    const to = join(target, name);
    if (kind === 'log') {
      const { size, copiedBytes } = await copyLog(from, to);
      damagedBytes += Math.max(0, Math.max(size, listed?.closedSizes?.[name] ?? 0) - copiedBytes);
    } else damagedBytes += await copyTable(from, to, scanner);
  }
  return damagedBytes;
}

function copyLog(from: string, to: string): Promise<{ readonly size: number; readonly copiedBytes: number }> {
  return withFile(to, 'ax', async (file) => {
    const records = new RecordAssembler();
    let copiedBytes = 0;
    const size = await readPieces(from, async (pieces) => {
      for (const piece of pieces) {
        const record = records.add(piece);
        if (!record) continue;
        const bytes = framed(record, copiedBytes);
        await file.appendFile(bytes);
        copiedBytes += bytes.length;
      }
    });
    return { size, copiedBytes };
  });
}

/** Returns the bytes of data that it left out. */
async function copyTable(from: string, to: string, scanner: TableScanner): Promise<number> {
  const { size } = await stat(from);
  const table = await scanner.scan(from, size);
  // LevelDB's repair aborts the process on a table without entries.
  if (table.kind === 'unreadable' || table.damaged.length === table.blocks) return size;
  await copyFile(from, to);
  await withFile(to, 'r+', async (file) => {
    for (const { at, bytes } of [...table.damaged, ...(table.filters ? [table.filters] : [])])
      await file.write(emptyBlock(bytes), 0, bytes, at);
    await file.datasync();
  });
  return table.damaged.reduce((sum, { bytes }) => sum + bytes, 0);
}
