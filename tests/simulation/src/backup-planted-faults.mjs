// Planted faults that reorder the steps of a backup by replacing expressions in the sources. The test fails if the
// simulation misses a fault, or if an expression is no longer found.

const file = 'packages/backup/src/backups/create-backup.ts';

const BEFORE_METADATA = 'const createdMs = Math.floor(clock.wallTime());';
const AFTER_METADATA = 'const { metadata } = sessions;';
const copy = (kind) => `for (const shard of ofKind('${kind}')) copied.push(await copier.copyCaughtUp(shard));`;

export const BACKUP_PLANTED_FAULTS = [
  {
    name: 'ends-before-metadata',
    from: 3,
    what: 'the log ends are read before the metadata',
    file,
    changes: [
      [
        BEFORE_METADATA,
        `const live = deps.storage;
        const ends = new Map();
        for (const id of await live.listShards())
          if (kindOf(id) === 'messages') ends.set(id, { end: (await live.describeShard(id)).end });
        const describeShard = async (id) => ({ ...(await live.describeShard(id)), ...ends.get(id) });
        deps = { ...deps, storage: { describeShard, listShards: live.listShards.bind(live), read: live.read.bind(live) } };
        ${BEFORE_METADATA}`,
      ],
    ],
  },
  {
    name: 'manifest-first',
    what: 'a manifest is written before the shards are copied',
    file,
    changes: [
      [
        AFTER_METADATA,
        `${AFTER_METADATA}
        const none = { keys: 0, sessions: 0, users: 0, rules: 0, messages: 0, retained: 0 };
        const early = { name, version, cluster, createdMs, counts: none, metadata, settings, shards: [] };
        await store.delete(name + '.json.tmp');
        await store.put(name + '.json', [encodeManifest(early)]);`,
      ],
    ],
  },
  {
    name: 'delayed-last',
    from: 10,
    what: 'the delayed messages are read after the log, so one that becomes due in between is in neither',
    file,
    changes: [
      [copy('delayed'), ''],
      [copy('retained'), copy('retained') + copy('delayed')],
    ],
  },
  {
    name: 'stale-packet-ids',
    from: 6,
    what: 'a packet id from before the restore suppresses messages like any other',
    file: 'packages/mqtt-broker/src/sessions/state/incoming-packets.ts',
    changes: [['predatesRestore ? !(dup && isSame) : !(dup || isSame)', '!(dup || isSame)']],
  },
];
