import { expect, it } from '@jest/globals';
import { bindError } from './listener-interface.js';

it.each([
  ['::1', '[::1]:1883: EADDRINUSE'],
  ['127.0.0.1', '127.0.0.1:1883: EADDRINUSE'],
])('the error of a listener on %s names the address as it is configured', (host, named) => {
  const error = bindError({ host, port: 1883 }, { code: 'EADDRINUSE' });
  expect(error.message).toContain(`cannot listen on ${named}`);
});
