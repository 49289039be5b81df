// A server with lower bounds, so that a small simulated fleet exceeds them.

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { assert } from '@robustmq/stdx/assert';
import type { Release } from '../../simulator.mjs';

/** The pattern matches a bound in the bundle, and its first group is the text before the number. */
export type LoweredBound = readonly [pattern: RegExp, value: number];

export async function withLoweredBounds(
  release: Release,
  bounds: readonly LoweredBound[],
  play: (lowered: Release) => Promise<void>,
): Promise<void> {
  let source = readFileSync(release.bundle, 'utf8');
  for (const [pattern, value] of bounds) {
    assert(pattern.test(source), 'the bundle must have the bound', String(pattern));
    source = source.replace(pattern, (_, before: string) => `${before}${value}`);
  }
  const folder = mkdtempSync(join(tmpdir(), 'robustmq-simulation-'));
  const bundle = join(folder, 'lowered-bounds.mjs');
  writeFileSync(bundle, source);
  await play({ ...release, bundle }).finally(() => rmSync(folder, { recursive: true }));
}
