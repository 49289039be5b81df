import { expect, it } from '@jest/globals';
import { JOURNAL_KEYS } from '@robustmq/journal-engine/client';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { loadConfig } from '@robustmq/node-runtime';
import { ManualClock } from '@robustmq/stdx/clock';
import { assignTierId, isTierExclusive, readTierPrefix } from './restore-record.js';

const { config } = loadConfig({});
const newMeta = () => createMemoryMeta({ clock: new ManualClock() }).connect();

it('gives each new cluster one prefix of its own, whichever of its nodes starts first', async () => {
  const prefixes = [];
  for (const meta of [newMeta(), newMeta()]) {
    const start = () => assignTierId(meta).then(() => readTierPrefix(meta, config));
    prefixes.push(...new Set([...(await Promise.all([start(), start()])), await start()]));
    expect(await isTierExclusive(meta)).toBe(true);
  }
  expect(prefixes).toEqual(Array(2).fill(expect.stringMatching(/^robustmq\/robustmq\/journal-[\da-f]{16}\/$/)));
  expect(prefixes[0]).not.toBe(prefixes[1]);
});

it.each([JOURNAL_KEYS.node(2), JOURNAL_KEYS.nextUid])('keeps the prefix of a cluster that has %s', async (key) => {
  const meta = newMeta();
  await meta.put(key, Buffer.from('1'));
  await assignTierId(meta);
  expect(await readTierPrefix(meta, config)).toBe('robustmq/robustmq/journal/');
  expect(await isTierExclusive(meta)).toBe(false);
});
