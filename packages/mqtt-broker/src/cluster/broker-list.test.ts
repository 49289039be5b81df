import { expect, it } from '@jest/globals';
import { brokersToEvict, decodeBroker, encodeBroker, type ListedBroker, type Unreachability } from './broker-list.js';

const broker = (epoch: number, unheard: Readonly<Record<number, Unreachability>> = {}): ListedBroker => ({
  node: epoch,
  epoch,
  address: `host${epoch}:7000`,
  state: 'serving',
  unheard: new Map(Object.entries(unheard).map(([other, how]) => [Number(other), how])),
});
const leaving = (...brokers: ListedBroker[]) => brokersToEvict(brokers).map(({ epoch }) => epoch);

it('no broker leaves while all are reachable, or while only one reports another as unreachable', () => {
  expect(leaving(broker(1), broker(2), broker(3))).toEqual([]);
  expect(leaving(broker(1, { 3: 'refused' }), broker(2), broker(3))).toEqual([]);
  expect(leaving(broker(1))).toEqual([]);
});

it('a broker leaves if its port refuses all peers', () => {
  expect(leaving(broker(1, { 3: 'refused' }), broker(2, { 3: 'gone' }), broker(3))).toEqual([3]);
  expect(leaving(broker(1, { 2: 'refused' }), broker(2))).toEqual([2]);
});

it('two brokers that stop at the same time leave, but never all brokers', () => {
  expect(leaving(broker(1, { 2: 'refused', 3: 'refused' }), broker(2), broker(3))).toEqual([3, 2]);
  expect(leaving(broker(1, { 2: 'refused' }), broker(2, { 1: 'refused' }))).toEqual([2]);
});

it('of two mutually unreachable brokers, the one that reaches fewer peers leaves, or the younger one in a tie', () => {
  expect(leaving(broker(1, { 2: 'silent' }), broker(2, { 1: 'silent' }), broker(3))).toEqual([2]);
  expect(leaving(broker(1, { 2: 'silent', 3: 'silent' }), broker(2), broker(3))).toEqual([1]);
});

it('an entry round-trips, and an entry of another version is ignored', () => {
  const written = broker(7, { 5: 'silent' });
  expect(decodeBroker(7, encodeBroker(written))).toEqual(written);
  expect(decodeBroker(7, Buffer.from('{"epoch":"x"}'))).toBeUndefined();
});
