import { expect, it, jest } from '@jest/globals';
import fc from 'fast-check';
import { type KeyBytes, type KeyRange, keyFromText, prefixRange, rangeContains, singleKey } from './key-range.js';
import { MvccStore } from './mvcc-store.js';
import { noSink, RecordWriter } from './record-change-sink.js';
import { Watcher, WatchHub } from './watch-hub.js';

const VALUE = Buffer.from('v');
const ONE_REVISION = { versions: 1, bytes: 1000 };

function setUp() {
  const store = new MvccStore(new RecordWriter(noSink));
  return { store, hub: new WatchHub(() => store), put: (key: KeyBytes) => store.write().put(key, VALUE, undefined) };
}

it('visits only the watchers of a changed key, and wakes them in the order of their creation', () => {
  const { hub, put } = setUp();
  const woken: string[] = [];
  // Ascending keys would overflow the stack in a tree that is not balanced.
  for (let i = 10_000; i < 30_000; i++) {
    hub.open(singleKey(keyFromText(`${i}/k`)), undefined, () => woken.push(`key ${i}`));
    hub.open(prefixRange(keyFromText(`${i}/`)), undefined, () => woken.push(`prefix ${i}`));
    hub.open({ key: keyFromText(`${i}`), end: keyFromText(`${i + 1}`) }, undefined, () => woken.push(`range ${i}`));
  }
  const visits = jest.spyOn(Watcher.prototype, 'notify');
  put(keyFromText('12345/k'));
  put(keyFromText('other'));
  hub.changed();
  expect(woken).toEqual(['key 12345', 'prefix 12345', 'range 12345']);
  expect(visits).toHaveBeenCalledTimes(3);
});

const keys = fc.string({ unit: fc.constantFrom('\0', 'a', 'b', '\xff'), maxLength: 2 }) as fc.Arbitrary<KeyBytes>;
const steps = fc.oneof(
  fc.record({
    step: fc.constant('open'),
    range: fc.record({ key: keys, end: keys }),
    offset: fc.integer({ min: -4, max: 3 }),
  }),
  fc.record({ step: fc.constant('apply'), keys: fc.array(keys, { maxLength: 3 }), retained: fc.nat(12) }),
  fc.record({ step: fc.constantFrom('take', 'close'), which: fc.nat() }),
);

/** The specification of a watcher: a cursor that every change examines. */
class Cursor {
  readonly store: MvccStore;
  readonly range: KeyRange;
  next: number;

  constructor(store: MvccStore, range: KeyRange, from: number) {
    this.store = store;
    this.range = range;
    this.next = from;
  }

  advance(): 'changes' | 'compacted' | 'nothing' {
    if (this.next < this.store.compactedRevision) return 'compacted';
    for (; this.next <= this.store.revision; this.next++)
      if (this.store.change(this.next)?.some(({ key }) => rangeContains(this.range, key))) return 'changes';
    return 'nothing';
  }
}

it('has the cursors, wake-ups and compaction errors of watchers that examine every change', () => {
  fc.assert(
    fc.property(fc.array(steps, { maxLength: 120, size: 'max' }), (script) => {
      const { store, hub, put } = setUp();
      const open: { watcher: Watcher; cursor: Cursor; isDue: boolean }[] = [];
      const closed: typeof open = [];
      for (const one of script) {
        if (one.step === 'open') {
          const cursor = new Cursor(store, one.range, Math.max(0, store.revision + one.offset));
          const wake = (): void => {
            watch.isDue = true;
          };
          const watch = { watcher: hub.open(one.range, cursor.next, wake), cursor, isDue: false };
          watch.isDue = cursor.advance() !== 'nothing';
          open.push(watch);
        } else if (one.step === 'apply') {
          for (const key of one.keys) put(key);
          if (store.revision - one.retained > store.compactedRevision) store.compact(store.revision - one.retained);
          hub.changed();
        } else if (one.step === 'close') {
          closed.push(...open.splice(one.which % (2 * open.length + 1), 1));
          closed.at(-1)?.watcher.close();
        } else {
          const watch = open[one.which % open.length];
          if (watch === undefined) continue;
          const take = watch.cursor.advance();
          const expected = take === 'changes' ? { take, revision: watch.cursor.next++ } : { take };
          expect(watch.watcher.take(ONE_REVISION)).toMatchObject(expected);
          watch.isDue = watch.cursor.advance() !== 'nothing';
        }
        const due = open.map(({ cursor }) => cursor.advance() !== 'nothing');
        expect(open.map(({ isDue }) => isDue)).toEqual(due);
        const all = [...open, ...closed];
        expect(all.map(({ watcher }) => watcher.nextRevision)).toEqual(all.map(({ cursor }) => cursor.next));
      }
    }),
    { numRuns: 60 },
  );
});
