import { expect, it } from '@jest/globals';
import { loadClient } from './load-client-library.js';

it('names the missing package and how to install it', async () => {
  const missing = 'a-client-nobody-has-installed';
  const loading = loadClient({ name: 'ioredis', range: '^6' }, () => import(missing));
  await expect(loading).rejects.toMatchObject({
    code: 'CLIENT_MISSING',
    message:
      'this storage needs the package ioredis, which is not installed: run `npm install "ioredis@^6"` in the directory of the program or in a parent directory, and restart',
  });
});

it('distinguishes a broken package from a missing one', async () => {
  const loading = loadClient({ name: 'pg', range: '^8.11' }, () => Promise.reject(new TypeError('its own fault')));
  await expect(loading).rejects.toMatchObject({
    code: 'CLIENT_MISSING',
    message: 'the package pg cannot be loaded: its own fault',
  });
});

it('returns the loaded module', async () => {
  expect(await loadClient({ name: 'path', range: '*' }, () => import('node:path'))).toHaveProperty('join');
});
