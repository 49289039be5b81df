import { expect, it } from '@jest/globals';
import { MetaError } from '@robustmq/meta-raft/internal';
import { metaDirectoryError } from './meta-directory-error.js';

it.each([
  ['LEVEL_LOCKED', 'locked', 'DATA_PATH_IN_USE'],
  ['DIRECTORY_IN_USE', 'locked', 'DATA_PATH_IN_USE'],
  ['FORMAT_VERSION', '/srv/not in use has another format', 'DATA_PATH_MISMATCH'],
])('a mismatch that is caused by %s and says "%s" is %s', (cause, message, code) => {
  const error = new MetaError('DIRECTORY_MISMATCH', message, { cause: { code: cause } });
  expect(metaDirectoryError(error)).toMatchObject({ code, message });
});
