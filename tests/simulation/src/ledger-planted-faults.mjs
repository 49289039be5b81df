// Planted faults that lose a message or falsify a record, by replacing expressions in the sources.

const BROKER = 'packages/mqtt-broker/src';

export const LEDGER_PLANTED_FAULTS = [
  {
    name: 'unsubscribe-leaves-no-record',
    what: 'UNSUBSCRIBE discards a backlog without a record',
    file: `${BROKER}/subscribe/subscribe-handler.ts`,
    changes: [["this.#beforeEnd(session, topicFilters, 'unsubscribed');", '']],
  },
  {
    name: 'retention-leaves-no-record',
    what: 'retention deletes the messages of an offline subscriber without a record',
    file: `${BROKER}/admin/retention-monitor.ts`,
    changes: [['countBetween(parts(), recordedTo, starts)', '0']],
  },
];
