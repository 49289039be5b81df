// Planted faults that let an old value follow a new one, by replacing expressions in the sources.

const BROKER = 'packages/mqtt-broker/src';

export const ORDER_PLANTED_FAULTS = [
  {
    name: 'subscription-starts-early',
    from: 1,
    what: 'a new subscription starts at the log end that a lagging feed has reported',
    file: `${BROKER}/subscribe/pending-starts.ts`,
    changes: [['this.#deps.dispatched.recordEnd({ shard, offset: end });', '']],
  },
  {
    name: 'finished-job-is-skipped',
    from: 15,
    timing: 3,
    what: 'after a crash, a finished job is skipped although an earlier one of its key is repeated',
    file: `${BROKER}/shared-subscriptions/group-queue.ts`,
    changes: [["record.status.state === 'done' && key === undefined", "record.status.state === 'done'"]],
  },
  {
    name: 'dead-letter-overtakes',
    from: 8,
    what: 'a retried dead letter overtakes a waiting retry of its key',
    file: `${BROKER}/shared-subscriptions/group-queue.ts`,
    changes: [
      ['takesKey ? key : undefined', '(takesKey && !item.letter ? key : undefined)'],
      ['this.#keyOf?.(letter)', 'undefined'],
    ],
  },
  {
    name: 'restored-message-overtakes',
    from: 9_000_007,
    timing: 1,
    seconds: 4,
    what: 'after a move, a QoS 2 message is resent before the earlier ones at QoS 1',
    file: `${BROKER}/delivery/persistent-session-delivery.ts`,
    changes: [['|| !awaitsResend(first))', '|| true)']],
  },
  {
    name: 'replaced-filter-drops',
    from: 9_000_000,
    seconds: 4,
    what: 'a new filter does not inherit the queued messages of the one that it replaces',
    file: `${BROKER}/subscribe/subscribe-handler.ts`,
    changes: [['if (!cursors.some(isBehind)) return;', 'if (true) return;']],
  },
  {
    name: 'refused-message-is-overtaken',
    from: 8_000_000,
    seconds: 4,
    what: 'a small message is stored although a quota has just refused a larger one before it',
    file: `${BROKER}/limits/client-quota.ts`,
    changes: [["this.#refusal !== undefined && retry !== 'never'", 'false']],
  },
  {
    name: 'held-job-is-forgotten',
    from: 9_000_001,
    timing: 2,
    what: 'a successor does not learn of the jobs that MQTT workers hold after a crash',
    file: `${BROKER}/shared-subscriptions/forwarded-message-delivery.ts`,
    changes: [['queue: monitoring?.group,', 'queue: undefined,']],
  },
  {
    name: 'dead-letter-changes-id',
    from: 9_000_000,
    seconds: 4,
    what: 'a dead letter of a delegate gets a new id',
    file: `${BROKER}/admin/dead-letter-import.ts`,
    changes: [['jobIdOf(letter) ??', 'undefined ??']],
  },
  {
    name: 'feed-pattern-ignored',
    what: 'a broker relies on a feed pattern that its peers do not apply',
    from: 9_000_009,
    timing: 6,
    seconds: 4,
    file: `${BROKER}/cluster/peer-routing-table.ts`,
    changes: [['if (topicMatches(pattern, topicName)) readers', 'if (false) readers']],
  },
];
