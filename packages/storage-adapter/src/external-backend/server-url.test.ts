import { expect, it } from '@jest/globals';
import { resolvePostgresStorageOptions } from '../postgres/postgres-options.js';
import { resolveRedisStorageOptions } from '../redis/redis-options.js';

const tried = (url: string) => {
  const resolve = url.startsWith('redis') ? resolveRedisStorageOptions : resolvePostgresStorageOptions;
  try {
    return resolve({ url }).url;
  } catch (error) {
    return error;
  }
};

it.each([
  ['a password with #', 'postgres://u:p#ss@127.0.0.1/db', /write %23 for #/],
  ['a password that is a number up to its #', 'redis://u:12#ss@127.0.0.1/0', /write %23 for #/],
  ['a password with /', 'redis://:p/ss@127.0.0.1/0', /%2F for \//],
  ['a name for a database of Redis', 'redis://127.0.0.1/robustmq', /"robustmq": Redis databases are numbered/],
  ['several hosts', 'postgres://u:p@a,b/db', /names several hosts/],
  ['several hosts with ports', 'postgres://u:p@a:5432,b:5432/db', /names several hosts/],
])('%s is rejected, and the message shows the correct form', (_, url, wanted) => {
  expect(tried(url)).toMatchObject({ code: 'INVALID_ARGUMENT', message: expect.stringMatching(wanted) });
});

it.each([
  'postgres://u:p%23ss@127.0.0.1:5432/db',
  'postgresql://u:p ss@[::1]/db?sslmode=no-verify',
  'postgres://u:p,q@db.example.net/db',
  'postgres://u@/db?host=/var/run/postgresql',
  'postgres://%2Fvar%2Frun%2Fpostgresql/db',
  'postgres:///db',
  'redis://:p%23ss@cache.example.net:6379/0',
  'rediss://cache.example.net',
])('%s is accepted', (url) => {
  expect(tried(url)).toBe(url);
});
