import { getEventListeners } from 'node:events';
import { expect, it } from '@jest/globals';
import { closeOnRecovery } from '../../src/node/node.js';
import { closeWhenLost } from '../../src/start/broker/fenced-broker-start.js';

const aborted = AbortSignal.abort(new Error('it happened before'));

it('closes a broker whose claim was lost during startup, and tolerates a failure to close', async () => {
  const logger = { level: 'info' };
  let closed = 0;
  const close = async () => {
    closed++;
    throw new Error('a disk is full');
  };
  closeWhenLost({ lost: aborted }, { close }, logger);
  expect({ closed, logger }).toEqual({ closed: 1, logger: { level: 'silent' } });
});

it('closes a resource once if it is opened after a recovery was requested', async () => {
  let closed = 0;
  const close = closeOnRecovery({ recoveryRequested: aborted }, async () => void closed++);
  expect(closed).toBe(1);
  await close();
  expect(closed).toBe(1);
});

it('removes its abort listener if a resource is closed before a recovery is requested', async () => {
  const recoveryRequested = new AbortController().signal;
  const close = closeOnRecovery({ recoveryRequested }, async () => {});
  expect(getEventListeners(recoveryRequested, 'abort')).toHaveLength(1);
  await close();
  expect(getEventListeners(recoveryRequested, 'abort')).toEqual([]);
});
