// Third-party tools that .ci/run installs.

import { spawnSync } from 'node:child_process';
import { it } from '@jest/globals';

/** Returns `it` if the tool is installed. Otherwise reports that `what` is skipped, and returns `it.skip`. */
export function itWith(tool: string, what: string): typeof it | typeof it.skip {
  if (spawnSync('sh', ['-c', 'command -v "$0"', tool]).status === 0) return it;
  process.stderr.write(`skipped: ${what}, because ${tool} is not installed\n`);
  return it.skip;
}
