// Measures the size of the release archives.

import { execFileSync } from 'node:child_process';
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { format } from './samples.js';
import type { BenchContext, Report } from './section.js';

export async function run({ scratch }: BenchContext): Promise<Report> {
  const args = ['scripts/package.mjs', '--built', '--out', scratch];
  execFileSync(process.execPath, args, { stdio: ['ignore', 'ignore', 'inherit'], timeout: 150_000 });
  const archives = readdirSync(scratch).filter((name) => name.endsWith('gz') && !name.includes('chart'));
  const lines = archives.map((name) => `- \`${name}\`: ${format(statSync(join(scratch, name)).size / 1e6)} MB`);
  return { markdown: lines.join('\n') };
}
