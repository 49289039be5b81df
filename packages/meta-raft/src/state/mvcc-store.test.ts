import { expect, it } from '@jest/globals';
import { keyFromText } from './key-range.js';
import { MvccStore } from './mvcc-store.js';
import { RecordWriter } from './record-change-sink.js';

it('knows the size of its records after writes, deletions and a compaction', () => {
  const sizes = new Map<string, number>();
  const store = new MvccStore(
    new RecordWriter({
      put: (key, record) => sizes.set(key, key.length + record.length),
      delete: (key) => sizes.delete(key),
    }),
  );
  const written = () => [...sizes.values()].reduce((sum, size) => sum + size, 0);
  for (let i = 0; i < 9; i++) store.write().put(keyFromText(`key ${i % 3}`), Buffer.alloc(1000 * i), undefined);
  store.write().delete(keyFromText('key 0'));
  store.write().delete(keyFromText('key 1'));
  expect(store.storedBytes).toBe(written());
  store.compact(store.revision);
  expect([sizes.size, store.storedBytes]).toEqual([2, written()]);
});
