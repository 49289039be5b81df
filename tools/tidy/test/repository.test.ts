import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { expect, it } from '@jest/globals';

it('this repository is tidy', () => {
  // Runs in a separate process, because it is five times slower inside Jest.
  const program = fileURLToPath(new URL('../tidy.mjs', import.meta.url));
  const { status, stdout, stderr } = spawnSync(process.execPath, [program], { encoding: 'utf8' });
  expect({ status, stdout, stderr }).toEqual({ status: 0, stdout: 'Tidy.\n', stderr: '' });
}, 300_000); // takes seconds, and the machine may be busy
