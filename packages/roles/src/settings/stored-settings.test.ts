import { expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { SETTINGS_MARKER_KEY } from '@robustmq/mqtt-broker/cluster';
import { readRevisions, readStoredState, releaseSettings, restoreSettings, storeRevision } from './stored-settings.js';

const content = (text: string, secrets: string[] = []) => ({
  createdAtMs: 0,
  user: 'root',
  text,
  secrets,
  changed: [],
});

it('of two changes that have seen the same state, the second fails', async () => {
  const meta = createMemoryMeta();
  const empty = await readStoredState(meta);
  expect(await storeRevision(meta, empty, content('a'))).toMatchObject({ revision: 1 });
  expect(await storeRevision(meta, empty, content('b'))).toBeUndefined();
  const first = await readStoredState(meta);
  expect(await releaseSettings(meta, first)).toBe(true);
  expect(await meta.get(SETTINGS_MARKER_KEY)).toBeUndefined();
  for (const outdated of [empty, first]) expect(await storeRevision(meta, outdated, content('b'))).toBeUndefined();
  expect(await storeRevision(meta, await readStoredState(meta), content('c'))).toMatchObject({ revision: 2 });
  expect(await releaseSettings(meta, first)).toBe(false);
});

it('keeps the last 20 revisions', async () => {
  const meta = createMemoryMeta();
  for (let n = 1; n <= 23; n++) await storeRevision(meta, await readStoredState(meta), content(`# ${n}`));
  const revisions = await readRevisions(meta);
  expect([revisions.length, revisions[0], revisions.at(-1)]).toMatchObject([
    20,
    { revision: 23, text: '# 23' },
    { revision: 4 },
  ]);
});

it('a restored copy gets a revision without the bridges, and a takeover keeps them', async () => {
  const meta = createMemoryMeta();
  const text = 'journal.retention = "1d"\nbridges.cloud.out = "a"';
  await storeRevision(meta, await readStoredState(meta), content(text, ['bridges.cloud.url', 'mqtt.acl.http.url']));
  expect(await restoreSettings(meta, { isCopy: false, nowMs: 0 })).toEqual([]);
  expect(await restoreSettings(meta, { isCopy: true, nowMs: 0 })).toEqual(['cloud']);
  expect(await readRevisions(meta)).toMatchObject([
    { text: '[journal]\nretention = "1d"\n', secrets: ['mqtt.acl.http.url'] },
    { text },
  ]);
});
