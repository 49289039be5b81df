import { expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { encodeRecord, JOURNAL_KEYS } from '../model/meta-records.js';
import { JournalMetadataStore } from './journal-metadata-store.js';
import { listJournalNodes, setJournalNodeMode } from './node-admin.js';

it('names the failed disks of a live node', async () => {
  const meta = createMemoryMeta({ clock: new ManualClock() }).connect();
  const disks = ['a', 'b'].map((incarnation) => ({ incarnation, directory: `/${incarnation}` }));
  for (const node of [1, 2, 3]) await meta.put(JOURNAL_KEYS.node(node), encodeRecord({ incarnation: 'a', disks }));
  const [a, b] = disks.map(({ incarnation }) => ({ incarnation, freeBytes: 1, leads: 0, open: 0 }));
  if (a && b) await meta.put(JOURNAL_KEYS.liveNode(1), encodeRecord({ ...a, disks: [a, b] }));
  if (a) await meta.put(JOURNAL_KEYS.liveNode(2), encodeRecord(a));
  const listed = (await listJournalNodes(meta)).map(({ standing, deadDisks }) => [standing, deadDisks]);
  expect(listed).toEqual([
    ['live', []],
    ['live', ['/b']],
    ['gone', []],
  ]);
});

it('sets the mode of a node that a peer marks as away at the same time', async () => {
  const meta = createMemoryMeta({ clock: new ManualClock() }).connect();
  await meta.put(JOURNAL_KEYS.node(3), encodeRecord({ incarnation: 'a' }));
  const store = new JournalMetadataStore(meta, 3);
  await Promise.all([store.setAway(), setJournalNodeMode(meta, 3, 'drains')]);
  expect((await store.load()).node).toMatchObject({ isAway: true, mode: 'drains' });
});
