import { Metadata, status } from '@grpc/grpc-js';
import { expect, it } from '@jest/globals';
import { MetaError } from '../errors.js';
import { isCertificateFailure } from './connection-error.js';
import { FailoverErrors, fromRpcFailure, rpcErrorMessage } from './rpc-status.js';

it.each([
  ['null', 'no connection'],
  ['connect ECONNREFUSED 127.0.0.1:1228', 'no connection (connect ECONNREFUSED 127.0.0.1:1228)'],
  ['Failed to connect (2026-01-01T00:00:00.000Z)', expect.stringContaining('the server is stalled, or')],
  ['certificate has expired', expect.stringContaining('certificate of the cluster')],
  ['self-signed certificate in certificate chain', expect.stringContaining('tls, secret and clusterName options')],
  ['wrong version number', expect.stringContaining('pass the tls option')],
])('reports why there is no connection: %s', (last, reason) => {
  const details = `No connection established. Last error: Error: ${last}. Resolution note: `;
  expect(rpcErrorMessage({ details })).toEqual(reason);
  expect(rpcErrorMessage({ details: 'starting meta' })).toBe('starting meta');
});

it.each([
  [status.UNAVAILABLE, 'No connection established. Last error: self-signed certificate. Resolution note: ', 'ca'],
  [status.UNAVAILABLE, 'No connection established. Last error: Failed to connect. Resolution note: ', 'endpoints'],
  [status.PERMISSION_DENIED, 'denied', 'username'],
  [status.UNIMPLEMENTED, 'unknown service', 'endpoints'],
])('names the settings of etcd in its advice: %s %s', (code, details, setting) => {
  const failure = Object.assign(new Error(details), { code, details, metadata: new Metadata() });
  const { message } = fromRpcFailure(failure, 'etcd:2379', 'etcd');
  expect(message).toContain(`meta.etcd.${setting}`);
  expect(message).not.toMatch(/grpc\.tls|shared secret/);
});

it('says which settings a command lacks if it reaches a node without the meta role', () => {
  const failure = Object.assign(new Error(), { code: status.UNIMPLEMENTED, details: '', metadata: new Metadata() });
  expect(fromRpcFailure(failure, '127.0.0.1:1228').message).toMatch(/meta\.peers.*--config/);
});

it('reports a failed handshake instead of a node that is down, but never instead of a call that was sent', () => {
  const failed = (details: string) => new MetaError('UNAVAILABLE', details, { cause: { details } });
  const unsent = (last: string) => failed(`No connection established. Last error: ${last}. Resolution note: `);
  const [handshake, down, sent] = [unsent('bad certificate'), unsent('ECONNREFUSED'), failed('Connection dropped')];
  const errors = new FailoverErrors();
  expect(errors.record('b', down)).toBe(down);
  expect(errors.record('a', handshake)).toBe(handshake);
  expect(errors.record('b', down)).toBe(handshake);
  expect(errors.record('b', new MetaError('UNAVAILABLE', 'wrapped', { cause: down }))).toBe(handshake);
  const ambiguous = new MetaError('UNAVAILABLE', 'may be applied', { cause: down, next: 'unknown' });
  expect(errors.record('b', ambiguous)).toBe(ambiguous);
  expect(errors.record('c', sent)).toBe(sent);
  expect(errors.record('a', down)).toBe(down);
});

it.each([
  ['certificate signature failure', true],
  ['Client network socket disconnected before secure TLS connection was established', false],
  ['connect ECONNREFUSED 127.0.0.1:1228', false],
])('blames a certificate for "%s": %s', (last, expected) => {
  const details = `No connection established. Last error: Error: ${last}. Resolution note: `;
  expect(isCertificateFailure(details)).toBe(expected);
});
