// The violations that follow from several planted faults. A simulation reports a violation as text, so each is a pattern
// that matches the message of one check from its start.

/** The checks of brokers/history.ts. */
export const HISTORY = {
  lost: /^\S+ \((kept|live), [^)]*\) never got \d+ acknowledged messages/,
  /** The earlier message is lost or late. */
  skipped: /^\S+ got \S+, and had not got what was acknowledged before/,
  lostByGroup: /^nobody of group \S+ got /,
  reordered: /^\S+ got \S+ after \S+, at QoS/,
  duplicated: /^\S+ got \S+:\d+ twice at QoS 2/,
  willDuplicated: /^\S+ got will \S+ twice at QoS 2/,
  sessionLost: /^the session of \S+ was gone after/,
};

/** The checks of brokers/meetings.ts. */
export const MEETING = {
  lostInMove: /^acknowledged, and never came: .*; the session went /,
  reordered: /^each was sent after PUBACK of the one before/,
  duplicated: /^came twice at QoS 2/,
  retainedMissed: /^acknowledged, and never came: .*; it was retained while \S+ subscribed/,
};

/** The checks of brokers/work-queue.ts. */
export const JOB = {
  deliveredEarly: /^device\d+ \d+ \w+ was first delivered before /,
  handledEarly: /^device\d+ \d+ \w+ was handled before /,
  unfinished: /^neither handled nor a dead letter/,
};

/** The checks of brokers/claim-oracle.ts and brokers/feed-oracle.ts. */
export const NEEDED = {
  trimmed: /^a trim deletes offset \d+ of \S+, which .+ claims/,
  omittedFromFeed: /^a feed omits offset \d+ of \S+, which .+ needs/,
};

/** A message of the ledger is missing. With `step`, only in a queue to which that was done. */
export const vanished = (step = '') =>
  new RegExp(`^\\d+ messages vanished without a record, among \\S+ \\S+ \\([^)]*${step}`);

/** The checks of the metadata service's simulation. */
export const META = {
  termForgotten: /^node \d+ acknowledged in term \d+ and came back in term/,
  entriesForgotten: /^node \d+ acknowledged \d+ in term \d+ and came back with/,
  /** A heartbeat has a commit index that the follower's log does not reach. */
  incomplete: /^node \d+ has lost nothing, and counts as incomplete/,
  twoLeaders: /^nodes \d+ and \d+ lead term|<- a term has one leader/,
  leaderLacksEntry: /^node \d+ leads term \d+ without entry/,
  committedWithoutQuorum: /^entry \d+ was committed by /,
  staleRead: /^out of order: get of /,
  statesDiffer: /^the state of node \d+ at \d+ is \S+, not /,
  stateBehindLog: /^The data directory is damaged: group \d+ has a log that starts at index \d+, but its state is only/,
  stateIncomplete: /^The state holds \d+ records where \d+ were written/,
  /** The cluster has a leader, but some node does not catch up. */
  staysBehind: /^all heals and nothing works again: .*: leader /,
};

/** The checks of the journal's simulation. */
export const JOURNAL_CHECK = {
  falseVote: /^a vote of \d+ bytes for a disk that had/,
  acknowledgedEarly: /^\S+ \d+ was acknowledged with \d+ durable copies/,
  committedWithoutQuorum: /^\S+ has committed \d+ bytes, \d+ disks have them/,
  /** The metadata lists a replica that lacks part of its segment. */
  replicaIncomplete: /^\S+ counts as damaged on a healthy disk/,
  acknowledgedLost: /^\S+ ends at \d+, \d+ was acknowledged/,
  overwritten: /^\S+ \d+ was .+ and is /,
  fencedWriterWrote: /^writer \S+ of epoch \d+ wrote \d+ after epoch/,
};
