import { expect, it } from '@jest/globals';
import { nullLogger } from '@robustmq/stdx/logger';
import { PostgresConnectionPool, toStorageError } from './postgres-connection-pool.js';
import { resolvePostgresStorageOptions } from './postgres-options.js';

it.each([
  ['EPIPE', 'UNKNOWN_OUTCOME'],
  ['ECONNRESET', 'UNKNOWN_OUTCOME'],
  ['40001', 'UNAVAILABLE'],
  ['53100', 'DISK_FULL'],
  ['XX000', 'FAILED'],
])('an error with the code %s means %s', (code, meaning) => {
  expect(toStorageError(Object.assign(new Error('said by pg'), { code }), 'UNKNOWN_OUTCOME')).toMatchObject({
    code: meaning,
  });
});

it('a URL that names a missing certificate is rejected, and not reported as an unreachable server', async () => {
  const options = resolvePostgresStorageOptions({ url: 'postgres://u@127.0.0.1:1/db?sslrootcert=/nowhere/ca.pem' });
  await expect(PostgresConnectionPool.open(options, nullLogger)).rejects.toMatchObject({
    code: 'INVALID_ARGUMENT',
    message: expect.stringContaining('/nowhere/ca.pem'),
  });
});
