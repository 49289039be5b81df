import { getEventListeners } from 'node:events';
import { expect, it } from '@jest/globals';
import { closeOnRecovery } from '../src/node/node.js';
import { closeWhenLost } from '../src/start/fenced-broker-start.js';

const aborted = AbortSignal.abort(new Error('it happened before'));

it('closes a broker whose claim was lost while it started, and is not surprised when that fails', async () => {
  const logger = { level: 'info' };
  let closed = 0;
  const close = async () => {
    closed++;
    throw new Error('a disk is full');
  };
  closeWhenLost({ lost: aborted }, { close }, logger);
  expect({ closed, logger }).toEqual({ closed: 1, logger: { level: 'silent' } });
});

it('closes once what a node opened after it was recalled', async () => {
  let closed = 0;
  const close = closeOnRecovery({ recoveryRequested: aborted }, async () => void closed++);
  expect(closed).toBe(1);
  await close();
  expect(closed).toBe(1);
});

it('holds nothing of what was closed before the node is recalled', async () => {
  const recoveryRequested = new AbortController().signal;
  const close = closeOnRecovery({ recoveryRequested }, async () => {});
  expect(getEventListeners(recoveryRequested, 'abort')).toHaveLength(1);
  await close();
  expect(getEventListeners(recoveryRequested, 'abort')).toEqual([]);
});
