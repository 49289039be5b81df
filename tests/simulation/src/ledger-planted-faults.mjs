// Planted faults that lose a message or falsify a record, by replacing expressions in the sources.

const BROKER = 'packages/mqtt-broker/src';

export const LEDGER_PLANTED_FAULTS = [
  {
    name: 'unsubscribe-leaves-no-record',
    from: 84,
    what: 'UNSUBSCRIBE discards a backlog without a record',
    file: `${BROKER}/subscribe/subscribe-handler.ts`,
    changes: [["this.#beforeEnd(session, topicFilters, 'unsubscribed');", '']],
  },
  {
    name: 'restart-leaves-no-record',
    from: 60,
    timing: 2,
    what: 'the restart of a replay skips its backlog without a record',
    file: `${BROKER}/backlog/deletion-recorder.ts`,
    changes: [['this.#add(RESTARTED, session.clientId, skipped, { isUpperBound });', '']],
  },
  {
    name: 'preview-too-low',
    from: 9,
    what: 'the preview of a rule omits what it denies',
    file: `${BROKER}/backlog/deletion-preview.ts`,
    changes: [["narrowed(backlog.owed(ALL), becomes('deny'))", 'NOTHING']],
  },
  {
    name: 'recorded-twice',
    from: 73,
    what: 'a session keeps the messages that retention has deleted, and records them again',
    file: `${BROKER}/backlog/session-backlog.ts`,
    changes: [['durable?.dropBelow(selection.offsets)', 'undefined']],
  },
  {
    name: 'retention-leaves-no-record',
    from: 54,
    what: 'retention deletes the messages of an offline subscriber without a record',
    file: `${BROKER}/backlog/retention-monitor.ts`,
    changes: [['this.#deps.discards.record({ ...loss, isExact: false });', '']],
  },
  {
    name: 'live-record-reclaimed',
    from: 65,
    what: 'compaction deletes the oldest unread message of a queue',
    file: `${BROKER}/compaction/live-set.ts`,
    changes: [['start <= offset);', 'start < offset);']],
  },
  {
    name: 'deleted-jobs-return',
    from: 117,
    what: 'a wider filter delivers the jobs that a narrower one has recorded as deleted',
    file: `${BROKER}/queues/queue-reconciler.ts`,
    changes: [['withNarrowing(record.narrowings ?? [], change, committed)', '[]']],
  },
  {
    name: 'attempts-forgotten',
    from: 113,
    what: 'the attempts of a job start again after an orderly restart',
    file: `${BROKER}/shared-subscriptions/job-recovery.ts`,
    changes: [['await jobStore.load();', '']],
  },
  {
    name: 'crash-blames-all',
    from: 111,
    what: 'a crash counts against every job that was running',
    file: `${BROKER}/shared-subscriptions/delivery-failures.ts`,
    changes: [['{ ...(wasAlone ? attempted : failed), crashes: before.crashes + 1, batchMax }', 'attempted']],
  },
  {
    name: 'dismissal-leaves-no-record',
    from: 112,
    what: 'dead letters are dismissed without a record',
    file: `${BROKER}/dead-letters/queue-dead-letters.ts`,
    changes: [['messages: batch.length', 'messages: 0']],
  },
  {
    name: 'stream-feed-filtered',
    what: 'the feed of a stream is filtered although the broker has a replay of it',
    from: 9_000_000,
    timing: 3,
    seconds: 8,
    file: `${BROKER}/streams/replay-subscriptions.ts`,
    changes: [['return this.#byShard.has(shard);', 'return false;']],
  },
  {
    name: 'returned-job-dropped',
    what: 'the coordinator ignores a job that a delegate returns',
    from: 9_000_001,
    seconds: 8,
    file: `${BROKER}/shared-subscriptions/share-backlog.ts`,
    changes: [['this.queue.takeBack(shard, job);', 'void job;']],
  },
];
