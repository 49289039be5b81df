import { expect, it } from '@jest/globals';
import { MetaError } from '@robustmq/meta-raft/client';
import { RuntimeError } from '@robustmq/node-runtime';
import { StorageError } from '@robustmq/storage-adapter';
import { wasReplaced } from './broker-restart-loop.js';

it('A startup that is aborted by a takeover is distinguished from a failed one', () => {
  const failed = (cause: Error) => new RuntimeError('START_FAILED', 'the broker did not start', { cause });
  expect(wasReplaced(failed(new StorageError('CLAIM_FENCED', 'claimed by another')))).toBe(true);
  expect(wasReplaced(failed(new MetaError('FENCED', 'off the list')))).toBe(true);
  expect(wasReplaced(failed(new StorageError('UNAVAILABLE', 'no answer')))).toBe(false);
});
