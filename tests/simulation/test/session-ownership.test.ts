import { expect, it } from '@jest/globals';
import { Owners } from '../src/brokers/owners.js';

function ownersOfOne() {
  const violations: string[] = [];
  const owners = new Owners((what) => violations.push(what));
  const key = 'mqtt/default/sessions/one';
  const write = (record: { at: number; since: number; epoch: number; born?: number }) =>
    owners.committed({
      when: [],
      then: [{ put: { key, value: Buffer.from(JSON.stringify({ born: 1, ...record })) } }],
    });
  const remove = () => owners.committed({ when: [], then: [{ delete: { key } }] });
  return { violations, write, remove };
}

it('lets a broker continue a session that was returned to it, and excludes the other broker', () => {
  const { violations, write } = ownersOfOne();
  write({ at: 1, since: 10, epoch: 10 });
  write({ at: 2, since: 11, epoch: 11 });
  write({ at: 1, since: 10, epoch: 13 });
  write({ at: 1, since: 10, epoch: 14 });
  expect(violations).toEqual([]);
  write({ at: 2, since: 11, epoch: 12 });
  expect(violations).toHaveLength(1);
});

it('detects a broker that writes a session that it no longer owns', () => {
  const { violations, write } = ownersOfOne();
  write({ at: 1, since: 10, epoch: 10 });
  write({ at: 2, since: 11, epoch: 11 });
  write({ at: 1, since: 10, epoch: 10 });
  expect(violations).toHaveLength(1);
});

it('detects two brokers that own a session in the same generation', () => {
  const { violations, write } = ownersOfOne();
  write({ at: 1, since: 10, epoch: 10 });
  write({ at: 2, since: 10, epoch: 10 });
  write({ at: 1, since: 10, epoch: 11 });
  expect(violations).toHaveLength(1);
});

it('lets a new session start with a lower generation than that of the broker that ended the previous one', () => {
  const { violations, write, remove } = ownersOfOne();
  write({ at: 1, since: 12, epoch: 12 });
  remove();
  write({ at: 2, since: 11, epoch: 11, born: 11 });
  expect(violations).toEqual([]);
});

it('detects a broker that writes a session that another broker has ended', () => {
  const { violations, write, remove } = ownersOfOne();
  write({ at: 1, since: 10, epoch: 10 });
  write({ at: 2, since: 11, epoch: 11 });
  remove();
  write({ at: 1, since: 10, epoch: 10 });
  expect(violations).toHaveLength(1);
});
