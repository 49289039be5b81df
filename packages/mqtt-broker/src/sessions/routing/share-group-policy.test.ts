import { expect, it } from '@jest/globals';
import { type QueueDeclaration, resolveQueue } from './share-group-policy.js';

it.each([
  ['a filter=jobs/# retry_delay=2s', { group: 'a', filter: 'jobs/#', retryDelayMs: 2000 }],
  ['"b *" filter="x y/*" max_inflight=8', { group: 'b *', filter: 'x y/*', inflightMax: 8 }],
  [
    ' c filter=c max_deliveries=5  strategy=hash_topic\tack_timeout=1.1s',
    { group: 'c', filter: 'c', strategy: 'hash_topic', ackTimeoutMs: 1100, deliveriesMax: 5 },
  ],
])('reads %j', (entry, queue) => {
  expect(resolveQueue(entry)).toEqual(queue);
});

it.each<[unknown, string]>([
  ['workers', 'at least one option'],
  ['strategy=sticky workers', 'the format is'],
  ['workers: strategy=sticky', 'the format is'],
  ['$share/workers/jobs/# strategy=sticky', 'it is workers'],
  ['* max_deliveries=3', 'without wildcards'],
  ['a,b max_deliveries=3', 'names one group'],
  ['workers max_deliveries=3 jobs/#', '"jobs/#" is not an option'],
  ['workers max_deliveries=3 max_deliveries=4', 'given twice'],
  ['workers strategy=hash', 'one of round_robin'],
  ['workers ack_timeout=30', 'from 100ms to 24h'],
  ['workers ack_timeout=2d', 'from 100ms to 24h'],
  ['workers max_deliveries=0', 'from 1 to 1000'],
  ['workers max_deliveries=1e2', 'from 1 to 1000'],
  ['workers max_inflight=0', 'from 1 to 65535'],
  ['workers retry_delay=5', 'from 10ms to 1h'],
  ['workers filter=', 'the filter is empty'],
  ['workers filter=jobs/*', 'wildcards are + and #'],
  ['workers filter=a,b', 'one filter'],
  ['workers filter="jobs', 'double quotes'],
  ['workers filter=jobs/#/x', 'not the last character'],
  ['workers filter=$share/workers/jobs/#', 'it is jobs/#'],
  [{ group: 'workers', maxDeliveries: 3 }, 'maxDeliveries is not one of'],
  [{ group: 'workers', ackTimeoutMs: '500' }, 'from 100ms to 24h'],
  [null, 'queue is null'],
])('refuses %j', (entry, why) => {
  expect(() => resolveQueue(entry as QueueDeclaration)).toThrow(why);
});
