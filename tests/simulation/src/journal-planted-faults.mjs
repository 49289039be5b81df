// Planted faults for the replicated journal. ../README.md has the rules for a fault.

import { JOURNAL_CHECK } from './violations.mjs';

const JOURNAL = 'packages/journal-engine/src';

export const JOURNAL_PLANTED_FAULTS = [
  {
    name: 'no-incarnation',
    what: 'a replica is identified by node instead of disk, so an emptied disk counts as the old one',
    violations: [JOURNAL_CHECK.falseVote, JOURNAL_CHECK.replicaIncomplete, JOURNAL_CHECK.acknowledgedLost],
    from: 3,
    file: `${JOURNAL}/model/replica-placement.ts`,
    changes: [['return a.node === b.node && a.incarnation === b.incarnation;', 'return a.node === b.node;']],
  },
  {
    name: 'wiped-votes-zero',
    what: 'a replacement disk votes for its predecessor',
    violations: [JOURNAL_CHECK.falseVote],
    from: 77,
    file: `${JOURNAL}/cluster/node-replica-server.ts`,
    changes: [
      [
        "const disk = this.#deps.disks.of(to);\n    if (!disk) return { kind: 'unknown' };",
        "const disk = this.#deps.disks.of(to) ?? (request.kind === 'fence' ? this.#deps.disks.all[0] : undefined);\n    if (!disk) return { kind: 'unknown' };",
      ],
    ],
  },
  {
    name: 'fence-in-memory',
    what: 'a fence is acknowledged without ever being synced to the WAL',
    violations: [/^\S+ is fenced by \d+, not by/],
    from: 63,
    file: `${JOURNAL}/replica/replica-store.ts`,
    changes: [
      [
        'this.#deps.wal.append(WAL_KIND.fence, [encodeFences([fenceOf(replica)])], (error) => {',
        'this.#deps.wal.append(WAL_KIND.fence, [encodeFences([])], (error) => {',
      ],
      ['.filter(({ fencedEpoch, segment }) => fencedEpoch > segment.epoch)', '.filter(() => false)'],
    ],
  },
  {
    name: 'ack-before-sync',
    what: 'a replica acknowledges accepted data before it is synced',
    violations: [JOURNAL_CHECK.acknowledgedEarly, JOURNAL_CHECK.committedWithoutQuorum],
    file: `${JOURNAL}/replica/replica-store.ts`,
    changes: [
      [
        'replica.accept(header, batch.length);',
        "replica.accept(header, batch.length);\n    answer({ kind: 'durable', shardUid, epoch, bytes: replica.nextPosition });",
      ],
    ],
  },
  {
    name: 'ack-before-quorum',
    what: 'an append is acknowledged when only the writer has it',
    violations: [JOURNAL_CHECK.acknowledgedEarly, JOURNAL_CHECK.committedWithoutQuorum],
    file: `${JOURNAL}/replication/quorum-writer.ts`,
    changes: [
      [
        '[this.#segment.bytes, ...this.#followers.map(({ ackedBytes }) => ackedBytes)],\n      this.needed,',
        '[this.#segment.bytes],\n      1,',
      ],
    ],
  },
  {
    name: 'resends-in-one-message',
    what: 'the whole backlog of a follower is sent as one message, regardless of size',
    violations: [/^a message exceeds the size limit of its stream/],
    from: 4,
    file: `${JOURNAL}/replication/follower-sender.ts`,
    changes: [['if (bytes > 0 && bytes + buffer.length > messageBytes) {', 'if (bytes < 0) {']],
  },
  {
    name: 'no-tail-copy',
    what: 'a segment is closed at an end offset that only one disk has',
    violations: [JOURNAL_CHECK.replicaIncomplete],
    from: 6,
    file: `${JOURNAL}/recovery/writer-takeover.ts`,
    changes: [['for (let position = range.from; position < to; ) {', 'for (let position = to; position < to; ) {']],
  },
  {
    name: 'trusts-own-copy',
    what: 'a restarted writer continues from its own replica of its open segment',
    violations: [JOURNAL_CHECK.acknowledgedLost, JOURNAL_CHECK.overwritten, /^a retrying producer got SEQUENCE_GAP/],
    from: 84,
    file: `${JOURNAL}/recovery/writer-takeover.ts`,
    changes: [
      [
        'const decision = decideEnd(votes, rules);',
        "const own = last.replicas[0]?.node === this.#writer.node ? votes[0] : undefined; const decision: RecoveryDecision = own ? { kind: 'end', source: 0, vote: own, targets: [], copies: 0 } : decideEnd(votes, rules);",
      ],
    ],
  },
  {
    name: 'index-before-data',
    what: 'an index entry is created for a batch that is not durable',
    violations: [/^\S+ has an index entry without a batch/],
    file: `${JOURNAL}/replica/local-replica.ts`,
    changes: [
      [
        'this.nextPosition += bytes;',
        'this.segment.index?.add(header.baseOffset, header.position, header.timestampMs); this.nextPosition += bytes;',
      ],
    ],
  },
  {
    name: 'commits-while-frozen',
    what: 'appends are acknowledged past the end offset that is being reported to the metadata service',
    violations: [
      JOURNAL_CHECK.acknowledgedEarly,
      JOURNAL_CHECK.committedWithoutQuorum,
      JOURNAL_CHECK.acknowledgedLost,
      JOURNAL_CHECK.overwritten,
    ],
    from: 2,
    timing: 2,
    file: `${JOURNAL}/replication/quorum-writer.ts`,
    changes: [
      [
        "if (this.#state !== 'open') return;\n    const committed",
        "if (this.#state === 'deposed') return;\n    const committed",
      ],
    ],
  },
  {
    name: 'forgets-copies',
    what: 'a checkpoint omits the durable offsets of replicas for other nodes',
    violations: [JOURNAL_CHECK.falseVote, /^\S+ has \d+ bytes, it had/],
    from: 2,
    timing: 2,
    file: `${JOURNAL}/disk/segment-flusher.ts`,
    changes: [['for (const { segment } of this.#deps.replicas.unfinished()) add(segment);', 'void add;']],
  },
  {
    name: 'takes-the-change-of-another',
    what: 'a writer whose metadata transaction fails mistakes the change of its successor for its own',
    violations: [
      /^\S+ has 2 open segments/,
      /^\S+ has a segment at \d+ after one that ends at/,
      JOURNAL_CHECK.acknowledgedEarly,
    ],
    from: 13,
    file: `${JOURNAL}/registry/journal-metadata-store.ts`,
    changes: [['!now?.value.equals(encodeRecord(to)) || !(await this.#isDone(change))', 'now === undefined']],
  },
  {
    name: 'trusts-the-store',
    what: 'a segment counts as offloaded on the response of the object store alone',
    violations: [/^the objects of \S+ are not the segment/, /^\d+ of \d+ objects of \S+ are there/],
    from: 11,
    file: `${JOURNAL}/tier/segment-uploader.ts`,
    changes: [["if ((await this.#verify(segment, location)) === 'damaged') return 'damaged';", '']],
  },
  {
    name: 'frees-before-it-is-stored',
    what: 'files are deleted although the metadata does not record them as offloaded',
    violations: [/^\S+ has a closed segment on no disk and in no store/],
    file: `${JOURNAL}/tier/tiering-scheduler.ts`,
    changes: [
      ['!stays && segment.tier !== undefined', '!stays'],
      ['if (!from?.record.tier || log.isDeleted) return false;', 'if (!from || log.isDeleted) return false;'],
    ],
  },
  {
    name: 'claims-only-in-meta',
    what: 'a claim by one of several writers is not stored in the shard record',
    violations: [JOURNAL_CHECK.fencedWriterWrote, /^the shard record holds the claim or a higher one/],
    from: 4,
    file: `${JOURNAL}/shard/writer-fencing.ts`,
    changes: [['if (isClaimed(record, claim)) return undefined;', 'if (claim.writer) return undefined;']],
  },
  {
    name: 'claims-before-it-settled',
    what: 'a claim completes before the shard record has it, so appends of the previous writer are still accepted',
    violations: [JOURNAL_CHECK.fencedWriterWrote],
    from: 41,
    file: `${JOURNAL}/shard/writer-fencing.ts`,
    changes: [
      ['      await registration.change((record) => {', '      void registration.change((record) => {'],
      [
        "      });\n    assert(isClaimed(registration.current.record, claim), 'the shard record holds the claim or a higher one');",
        '      }).catch(() => {});',
      ],
      ['await log.settled();', 'void log;'],
    ],
  },
  {
    name: 'compares-the-committed-end',
    what: 'an append that is conditional on the log end ignores appends in flight',
    violations: [/^\d+ was to be written at \d+ or not at all/],
    from: 4,
    file: `${JOURNAL}/shard/shard-log.ts`,
    changes: [['ifEnd !== this.#nextOffset', 'ifEnd !== this.committedEnd']],
  },
  {
    name: 'keeps-the-old-quorum',
    what: 'a writer records a new replication factor, but keeps the quorum of the old one',
    violations: [/^\S+ is written with another factor than a takeover would assume/],
    from: 5,
    file: `${JOURNAL}/replication/replicator.ts`,
    changes: [['continueIn(local, replicas, replication);', 'continueIn(local, replicas, quorum.replication);']],
  },
  {
    name: 'moves-without-a-copy',
    what: 'a moved replica is deleted before its replacement is durable',
    violations: [JOURNAL_CHECK.replicaIncomplete],
    from: 30,
    file: `${JOURNAL}/cluster/re-replication-controller.ts`,
    changes: [
      [
        'const outcome = await this.#fetch(repair, target, silent);',
        "const outcome = repair.kind === 'move' ? 'done' : await this.#fetch(repair, target, silent);",
      ],
    ],
  },
  {
    name: 'stale-page',
    what: 'a subscriber whose demand changes is sent a page from before its log end',
    violations: [/^the page of .* is stale/],
    file: `${JOURNAL}/service/tail-stream.ts`,
    changes: [['const from = old?.next ?? end;', 'const from = Math.max(0, (old?.next ?? end) - 1);']],
  },
  {
    name: 'gap-in-page',
    what: 'a page claims the omitted records before it',
    violations: [/^the page of .* has a gap/],
    file: `${JOURNAL}/service/tail-stream.ts`,
    changes: [['subscription.id, page, from, next,', 'subscription.id, page, from: subscription.reported, next,']],
  },
  {
    name: 'waits-for-a-disk-that-hangs',
    what: 'peers are not notified of a disk on which a write hangs',
    violations: [/^the disk of node \d+ hangs, and it is not replaced/],
    file: `${JOURNAL}/disk/hung-disk.ts`,
    changes: [['() => this.#state.hang(this.#reason())', '() => this.#reason()']],
  },
  {
    name: 'votes-after-a-revert',
    what: 'a disk that is behind its reported position votes',
    violations: [JOURNAL_CHECK.falseVote],
    from: 2000034,
    file: `${JOURNAL}/disk/rollback-detector.ts`,
    changes: [['const isBehind = wal.nextSequence < known.sequence;', 'const isBehind = false;']],
  },
  {
    name: 'votes-without-a-wal',
    what: 'a replica that may have lost data gives an ordinary vote',
    violations: [JOURNAL_CHECK.falseVote],
    from: 2000011,
    file: `${JOURNAL}/disk/recover-replicas.ts`,
    changes: [['copy.isPartial = isPartial;', 'copy.isPartial = false;']],
  },
  {
    name: 'slab-released-early',
    what: 'a slab is released when its batches are in their file, although the cache still serves them',
    violations: [/^the records are within their batch/, JOURNAL_CHECK.overwritten],
    from: 20,
    file: `${JOURNAL}/disk/segment-flusher.ts`,
    changes: [
      ['batch.written = true;', 'batch.written = true; if (!segment.isDiscarded) batch.slab?.release();'],
      ['if (!oldest.segment.isDiscarded) oldest.slab?.release();', '', `${JOURNAL}/shard/tail-cache.ts`],
    ],
  },
];
