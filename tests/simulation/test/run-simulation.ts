import { spawn } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll } from '@jest/globals';

const PROGRAM = fileURLToPath(new URL('../simulate.mjs', import.meta.url));
/** The bundle cache of this test file. */
const directory = mkdtempSync(join(tmpdir(), 'robustmq-simulation-'));
afterAll(() => rmSync(directory, { recursive: true }));

export interface Run {
  readonly code: number | null;
  readonly lines: readonly string[];
}

export function simulate(...args: readonly string[]): Promise<Run> {
  return new Promise((resolve) => {
    const child = spawn(process.execPath, [PROGRAM, ...args, '--programs', directory], {
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    let text = '';
    child.stdout.setEncoding('utf8').on('data', (chunk: string) => {
      text += chunk;
    });
    child.on('close', (code) => resolve({ code, lines: text.trimEnd().split('\n') }));
  });
}

let reportFiles = 0;

export async function reportsOf<Report>(
  ...args: readonly string[]
): Promise<{ readonly run: Run; readonly reports: readonly Report[] }> {
  const file = join(directory, `${++reportFiles}.jsonl`);
  const run = await simulate(...args, '--json', file);
  const reports = readFileSync(file, 'utf8').trimEnd().split('\n');
  return { run, reports: reports.map((line): Report => JSON.parse(line)) };
}
