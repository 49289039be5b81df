// Planted faults that reorder the steps of a backup. ../README.md has the rules for a fault.

const file = 'packages/backup/src/backups/create-backup.ts';

const BEFORE_METADATA = 'const createdMs = Math.floor(clock.wallTime());';
const AFTER_METADATA = 'const { metadata } = sessions;';
const copy = (kind) => `for (const shard of ofKind('${kind}')) copied.push(await copier.copyCaughtUp(shard));`;

export const BACKUP_PLANTED_FAULTS = [
  {
    name: 'ends-before-metadata',
    from: 3,
    timing: 2,
    what: 'the log ends are read before the metadata',
    violations: [/^`backups check .* is inconsistent: the consumer group \S+ is at offset \d+ of \S+, which ends at/],
    file,
    changes: [
      [
        BEFORE_METADATA,
        `const live = deps.storage;
        const ends = new Map<ShardId, { end: import('@robustmq/storage-adapter').Offset }>();
        for (const id of await live.listShards())
          if (kindOf(id) === 'messages') ends.set(id, { end: (await live.describeShard(id)).end });
        const describeShard = async (id: ShardId) => ({ ...(await live.describeShard(id)), ...ends.get(id) });
        deps = { ...deps, storage: { describeShard, listShards: live.listShards.bind(live), read: live.read.bind(live) } };
        ${BEFORE_METADATA}`,
      ],
    ],
  },
  {
    name: 'manifest-first',
    what: 'a manifest is written before the shards are copied',
    violations: [/^nothing is retained on \S+ instead of/, /^\S+ \(\S+\) never received \d+ messages/],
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
    timing: 4,
    what: 'the delayed messages are read after the log, so one that becomes due in between is in neither',
    violations: [/^\S+ \(later\/#\) never received \d+ messages/],
    file,
    changes: [
      [copy('delayed'), ''],
      [copy('retained'), copy('retained') + copy('delayed')],
    ],
  },
  {
    name: 'stale-packet-ids',
    from: 6,
    timing: 2,
    what: 'a packet id from before the restore suppresses messages like any other',
    violations: [/^\S+ \(\S+\) never received \d+ messages: \S+ on \S+ at QoS 2/],
    file: 'packages/mqtt-broker/src/sessions/state/incoming-packets.ts',
    changes: [['predatesRestore ? !(dup && known === content) : ', '']],
  },
];
