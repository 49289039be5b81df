import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { deflateRawSync } from 'node:zlib';
import { expect, it } from '@jest/globals';
import { nullLogger } from '@robustmq/stdx/logger';
import { DiskSpaceReserve } from './disk-space-reserve.js';
import { nodeDisk } from './node-disk.js';

it.each([
  ['one that is made', undefined],
  ['one of zeros, as earlier versions made it,', Buffer.alloc(2_500_000)],
])('%s occupies space even on a compressing file system', async (_, before) => {
  const directory = fs.mkdtempSync(path.join(os.tmpdir(), 'ballast-'));
  const file = path.join(directory, 'ballast');
  const bytes = 2_500_000;
  if (before) fs.writeFileSync(file, before);
  const ballast = new DiskSpaceReserve({ path: file, bytes }, { disk: nodeDisk(), logger: nullLogger });
  expect(await ballast.isHeld()).toBe(before !== undefined);
  await ballast.hold();
  const held = fs.readFileSync(file);
  fs.rmSync(directory, { recursive: true });
  expect(held).toHaveLength(bytes);
  expect(deflateRawSync(held).length).toBeGreaterThanOrEqual(bytes);
});
