import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { describe, expect, test } from '@jest/globals';
import { ChurnMap, ChurnSet } from './churn-map.js';

setFlagsFromString('--expose-gc');
const collectYoung = () => runInNewContext('gc')({ type: 'minor' });

describe('ChurnMap', () => {
  test('behaves like a Map, even after many deletions', () => {
    const [map, model] = [new ChurnMap(), new Map()];
    let same = 0;
    for (let i = 0; i < 5000; i++) {
      map.set(i % 700, i);
      model.set(i % 700, i);
      const gone = (i * 7) % 600;
      if (map.delete(gone) === model.delete(gone) && map.size === model.size) same++;
    }
    expect(same).toBe(5000);
    expect([...map.keys()]).toEqual([...model.keys()]);
    expect([...map.values()]).toEqual([...model.values()]);
    expect(map.get(650)).toBe(model.get(650));
    expect(map.has(0)).toBe(model.has(0));
    map.clear();
    expect([...map.keys(), map.size]).toEqual([0]);
  });

  test('can be modified during iteration', () => {
    const set = new ChurnSet();
    for (let i = 0; i < 200; i++) set.add(i);
    const seen = [];
    for (const item of set) {
      seen.push(item);
      if (item === 0) for (let i = 1; i < 199; i++) set.delete(i);
      if (item === 199) set.add('new');
    }
    expect(seen).toEqual([0, 199, 'new']);
  });

  test('lets minor collections reclaim deleted entries', () => {
    const map = new ChurnMap();
    const bytesHeld = () => {
      collectYoung();
      return process.memoryUsage().heapUsed;
    };
    for (let i = 0; i < 32; i++) map.set(i, new Array(128).fill(i));
    for (let i = 0; i < 3; i++) collectYoung(); // the Map is now in the old generation
    const before = bytesHeld();
    for (let i = 32; i < 4000; i++) {
      map.set(i, new Array(128).fill(i));
      map.delete(i - 32);
      if (i % 500 === 0) collectYoung();
    }
    expect(bytesHeld() - before).toBeLessThan(2 * 1024 * 1024); // of 4 MiB
  });
});
