import { expect, it } from '@jest/globals';
import type { Ban } from '@robustmq/mqtt-broker/access';
import { formatBan } from './ban-commands.js';
import { printList } from './print-list.js';

it('a ban that has expired by the local clock is still listed, with a remark', () => {
  const untilMs = Date.UTC(2026, 0, 1);
  const ban = { kind: 'client', value: 'press-4', untilMs, reason: 'spam' } as const;
  const until = 'client press-4 is banned until 2026-01-01T00:00:00.000Z';
  expect(formatBan(ban, untilMs - 1)).toBe(`${until}: spam`);
  expect(formatBan(ban, untilMs)).toBe(`${until}, expired according to the clock of this machine: spam`);
  expect(formatBan({ ...ban, untilMs: undefined }, untilMs)).toBe('client press-4 is banned permanently: spam');
});

it('bans are listed as JSON, even if there are none, or as text with one line each', () => {
  const ban = { kind: 'client', value: 'press-4', untilMs: undefined, reason: 'spam' } as const;
  const printed = (bans: readonly Ban[], json: boolean) => {
    const lines: string[] = [];
    printList(bans, { json, print: (line) => lines.push(line), format: (one) => formatBan(one, 0) });
    return lines;
  };
  expect(printed([ban, ban], false)).toEqual(Array(2).fill('client press-4 is banned permanently: spam'));
  expect(printed([], false)).toEqual([]);
  expect(printed([ban], true).map((text) => JSON.parse(text))).toEqual([[JSON.parse(JSON.stringify(ban))]]);
  expect(printed([], true)).toEqual(['[]']);
});
