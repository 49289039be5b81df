// Records the responses of /api/v1 that test/http-api.test.ts expects, from the last release without /api/v2.

import { spawnSync } from 'node:child_process';

const jest = ['../../scripts/jest.mjs', 'test/http-api.test.ts', '-t', 'recorded'];
const env = { ...process.env, RECORD_FROM: 'fbbe0072' };
process.exitCode = spawnSync(process.execPath, jest, { cwd: import.meta.dirname, env, stdio: 'inherit' }).status ?? 1;
