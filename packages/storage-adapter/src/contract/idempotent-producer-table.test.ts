import { describe, expect, it } from '@jest/globals';
import fc from 'fast-check';
import { StorageError } from './errors.js';
import { ProducerTable } from './idempotent-producer-table.js';

const batch = (sequence: number, epoch = 1, id = 'p') => ({ id, epoch, sequence });
const refused = (code: string) => expect.objectContaining({ code });

describe('ProducerTable', () => {
  it('recognizes a repeated batch by its sequence and record count', () => {
    const table = new ProducerTable();
    expect(table.admit(batch(0), 2, 10)).toEqual({ kind: 'new' });
    expect(table.admit(batch(0), 2, 90)).toEqual({ kind: 'repeated', firstOffset: 10 });
    expect(() => table.admit(batch(0), 1, 90)).toThrow(refused('SEQUENCE_GAP'));
    expect(() => table.admit(batch(0), 3, 90)).toThrow(refused('SEQUENCE_GAP'));
  });

  it('retains the last five batches of a producer, with their offsets', () => {
    const table = new ProducerTable();
    for (let i = 0; i < 9; i++) expect(table.admit(batch(i), 1, 100 + i)).toEqual({ kind: 'new' });
    for (let i = 4; i < 9; i++) expect(table.admit(batch(i), 1, 0)).toEqual({ kind: 'repeated', firstOffset: 100 + i });
    expect(() => table.admit(batch(3), 1, 0)).toThrow(refused('SEQUENCE_GAP'));
  });

  it('resets on a higher epoch, which fences the lower ones', () => {
    const table = new ProducerTable();
    table.admit(batch(0, 1), 1, 0);
    expect(table.admit(batch(50, 2), 1, 1)).toEqual({ kind: 'new' });
    expect(() => table.admit(batch(0, 1), 1, 2)).toThrow(refused('PRODUCER_FENCED'));
  });

  it('evicts the least recently seen producer, but never the pinned one', () => {
    const table = new ProducerTable(3, 'pinned');
    for (const id of ['pinned', 'a', 'b', 'a', 'c']) table.admit(batch(0, 1, id), 1, 0); // the retry changes nothing
    expect([...table.entries()].map(([id]) => id)).toEqual(['pinned', 'b', 'c']);
    expect([table.size, table.get('a')]).toEqual([3, undefined]);
  });

  it('rolls back the batches at and after an offset', () => {
    const table = new ProducerTable();
    table.admit(batch(0), 2, 10);
    table.admit(batch(2), 2, 12);
    table.truncate(12);
    expect(table.admit(batch(2), 3, 12)).toEqual({ kind: 'new' });
    expect(table.admit(batch(0), 2, 90)).toEqual({ kind: 'repeated', firstOffset: 10 });
  });

  it('behaves identically after it is loaded from the entries of another table', () => {
    const attempt = fc.record({
      id: fc.constantFrom('a', 'b', 'c', 'd'),
      epoch: fc.nat({ max: 2 }),
      sequence: fc.nat({ max: 6 }),
      records: fc.integer({ min: 1, max: 3 }),
    });
    fc.assert(
      fc.property(fc.array(attempt, { maxLength: 60 }), fc.nat({ max: 60 }), (attempts, cut) => {
        const [whole, loaded] = [new ProducerTable(3), new ProducerTable(3)];
        attempts.forEach(({ records, ...producer }, i) => {
          if (i === cut) loaded.load(whole.entries());
          const [one, other] = [whole, loaded].map((table) => outcomeOf(() => table.admit(producer, records, i)));
          if (i >= cut) expect(other).toEqual(one);
        });
      }),
    );
  });
});

function outcomeOf(admit: () => unknown): unknown {
  try {
    return admit();
  } catch (error) {
    if (error instanceof StorageError) return error.code;
    throw error;
  }
}
