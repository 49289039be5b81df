// Planted faults that let an old value follow a new one. ../README.md has the rules for a fault.

import { NEEDED } from './violations.mjs';

const BROKER = 'packages/mqtt-broker/src';

const MISPLACED_RETAINED = /^the retained messages of \S+ are not between its queue and its marker/;
const STALE_JOB = /^the last value of jobs\/\d+ is \d+, but its subscriber saw/;

export const ORDER_PLANTED_FAULTS = [
  {
    name: 'subscription-starts-early',
    from: 1,
    what: 'a new subscription starts at the log end that a lagging feed has reported',
    violations: [/^a subscription to \S+ after value \d+ received the live values/],
    file: `${BROKER}/engine/subscribe/pending-starts.ts`,
    changes: [['this.#deps.dispatched.recordEnd({ shard, offset: end });', '']],
  },
  {
    name: 'retained-overtakes-queue',
    from: 1,
    timing: 6,
    what: 'retained messages do not wait for what was queued before the SUBSCRIBE',
    violations: [MISPLACED_RETAINED, /^\S+ lacks a last value or its marker: .*\bmarker\b/],
    file: `${BROKER}/publishing/retained/delivery/waiting-reads.ts`,
    changes: [['this.#delivery.hasSent(read.end)', 'true']],
  },
  {
    name: 'retained-waits-for-any-queue',
    from: 1,
    seconds: 1,
    what: 'retained messages wait for queued messages that cannot match their filter',
    violations: [/^the worker \S+ waits for ever, with 0 of \d+ settings/],
    file: `${BROKER}/publishing/retained/delivery/read-prerequisites.ts`,
    changes: [["? 'memory' : 'none'", "? 'memory' : 'queue'"]],
  },
  {
    name: 'queue-starves-retained',
    from: 1,
    seconds: 1,
    what: 'later messages take every free place in the send window',
    violations: [/^\S+ stays behind, and is starved/],
    file: `${BROKER}/sessions/delivery/send-window.ts`,
    changes: [['reservation.quota++;', 'void reservation;']],
  },
  {
    name: 'live-overtakes-retained',
    from: 1,
    what: 'live messages do not wait for retained ones',
    violations: [MISPLACED_RETAINED],
    file: `${BROKER}/publishing/retained/delivery/held-messages.ts`,
    changes: [['this.#usageWith(entry)', '1']],
  },
  {
    name: 'finished-job-is-skipped',
    from: 15,
    timing: 3,
    what: 'after a crash, a finished job is skipped although an earlier one of its key is repeated',
    violations: [STALE_JOB],
    file: `${BROKER}/share-groups/dispatch/group-queue.ts`,
    changes: [["record.status.state === 'done' && key === undefined", "record.status.state === 'done'"]],
  },
  {
    name: 'dead-letter-overtakes',
    from: 8,
    what: 'a retried dead letter overtakes a waiting retry of its key',
    violations: [STALE_JOB],
    file: `${BROKER}/share-groups/dispatch/group-queue.ts`,
    changes: [
      ['blocksKey ? key : undefined', '(blocksKey && !item.letter ? key : undefined)'],
      ['this.#keyOf?.(letter)', 'undefined'],
    ],
  },
  {
    name: 'restored-message-overtakes',
    from: 9_000_018,
    seconds: 4,
    what: 'after a crash, a QoS 2 message is resent before the earlier ones at QoS 1',
    violations: [/^\d+ values of \S+ were acknowledged, but \[[\d,]+\] arrived/],
    file: `${BROKER}/sessions/delivery/persistent-session-delivery.ts`,
    changes: [['|| !awaitsResend(first))', '|| first.at.offset >= 0)']],
  },
  {
    name: 'crash-reuses-packet-ids',
    from: 5,
    timing: 1,
    what: 'a restored session continues with packet ids that its client may still acknowledge',
    violations: [
      /^slow subscriber .* which it has yet to acknowledge for/,
      /^slow subscriber of \S+ has never handled/,
    ],
    file: `${BROKER}/sessions/delivery/packet-id-allocator.ts`,
    changes: [['start > LARGEST_PACKET_ID', 'true']],
  },
  {
    name: 'shutdown-forgets-inflight',
    from: 3,
    what: 'a graceful shutdown does not save the messages in flight',
    violations: [/^slow subscriber .* as packet \d+, and again as \d+ with DUP/],
    file: `${BROKER}/engine/session-lifecycle/save-inflight.ts`,
    changes: [['for (const session of sessions) {', 'for (const session of [...sessions].slice(0, 0)) {']],
  },
  {
    name: 'replaced-filter-drops',
    from: 9_000_000,
    seconds: 4,
    what: 'a new filter does not inherit the queued messages of the one that it replaces',
    violations: [
      /^a replaced filter has a record of discarded messages/,
      /^\d+ values of \S+ were acknowledged, but \[[\d,]+\] arrived/,
    ],
    file: `${BROKER}/engine/subscribe/active-subscriptions.ts`,
    changes: [['if (!cursors.some(isBehind)) return;', 'if (true) return;']],
  },
  {
    name: 'refused-message-is-overtaken',
    from: 8_000_000,
    seconds: 4,
    what: 'a small message is stored although a quota has just refused a larger one before it',
    violations: [/^a value of \S+ overtook a refused one/],
    file: `${BROKER}/limits/client-quota.ts`,
    changes: [
      [
        'return this.#refuse(account, bytes);\n      this.#refusal = undefined;',
        'void account;\n      this.#refusal = undefined;',
      ],
    ],
  },
  {
    name: 'held-job-is-forgotten',
    from: 9_000_001,
    timing: 5,
    what: 'a successor does not learn of the jobs that MQTT workers hold after a crash',
    violations: [/^jobs\/\d+ \d+ started while jobs\/\d+ \d+ was running/],
    file: `${BROKER}/share-groups/members/forwarded-message-delivery.ts`,
    changes: [['queue: monitoring?.group,', 'queue: undefined,']],
  },
  {
    name: 'dead-letter-changes-id',
    from: 9_000_000,
    seconds: 4,
    what: 'a dead letter of a delegate gets a new id',
    violations: [/^the job .* had the id \S+, but its dead letter has/],
    file: `${BROKER}/operations/admin/dead-letter-import.ts`,
    changes: [['jobIdOf(letter) ?? ', '']],
  },
  {
    name: 'feed-pattern-ignored',
    what: 'a broker relies on a feed pattern that its peers do not apply',
    violations: [NEEDED.omittedFromFeed],
    from: 9_000_013,
    timing: 1,
    seconds: 4,
    file: `${BROKER}/cluster/peer-routing-table.ts`,
    changes: [['readers = readers ? new Set([...readers, ...peers]) : peers;', 'void peers;']],
  },
];
