import { expect, it } from '@jest/globals';
import { checkedLabelOf, labelledPayload, labelOf, variedPayload, WrittenBytes } from './payloads.js';

it.each([0, 3, 4, 5, 6, 7, 8, 9000])('finds the label in a payload of %d bytes', (bytes) => {
  const payload = labelledPayload('a:1', bytes);
  expect(payload).toHaveLength(Math.max(3, bytes));
  expect(checkedLabelOf(Buffer.from(payload))).toBe('a:1');
});

it('detects a changed byte, a missing end, and the bytes of another payload', () => {
  const [payload, other] = [labelledPayload('a:1', 100), labelledPayload('a:2', 100)];
  const changed = Array.from(payload, (_, at) => `${payload.slice(0, at)}\0${payload.slice(at + 1)}`);
  for (const wrong of [...changed, payload.slice(0, -1), payload.slice(0, 50) + other.slice(50), '\0'.repeat(100)]) {
    expect(labelOf(wrong)).toContain('wrong bytes');
    expect(() => checkedLabelOf(wrong)).toThrow('wrong bytes');
  }
});

it('makes a few of the varied payloads large', () => {
  const large = Array.from({ length: 6400 }, (_, n) => variedPayload(`a:${n}`)).filter(({ length }) => length > 8192);
  expect(large.length).toBeGreaterThan(50);
  expect(large.length).toBeLessThan(150);
});

it('detects a written chunk that changes, during later writes or at the end', () => {
  const afterChange = (): WrittenBytes => {
    const [written, chunk] = [new WrittenBytes(), Buffer.from('first')];
    written.add(chunk);
    chunk.write('later');
    return written;
  };
  expect(() => afterChange().close()).toThrow('must never change');
  const busy = afterChange();
  expect(() => Array.from({ length: 100 }, () => busy.add(Buffer.from('more')))).toThrow('must never change');
});
