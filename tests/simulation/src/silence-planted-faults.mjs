// Planted faults in the detection of silent topics. ../README.md has the rules for a fault.

const SILENCE = 'packages/mqtt-broker/src/publishing/silence';

export const SILENCE_PLANTED_FAULTS = [
  {
    name: 'restart-is-a-gap',
    what: 'a restart counts as a gap, so limits grow and stopped topics are reported late',
    violations: [/^on day \S+: \S+ has stopped, and was not reported in time/],
    file: `${SILENCE}/topic-history.ts`,
    changes: [['if (this.last >= interruptedAt) this.observe(gap);', 'if (true) this.observe(gap);']],
  },
  {
    name: 'no-time-to-reconnect',
    what: 'clients have no time to return after a restart',
    violations: [/^on day \S+: false alarm for /],
    file: `${SILENCE}/topic-table.ts`,
    changes: [['if (topic.last >= interruptedAt) return topic.last + limit;', 'return topic.last + limit;']],
  },
  {
    name: 'learns-bursts',
    what: 'a topic that is published in bursts gets a limit',
    violations: [/^on day \S+: false alarm for /],
    file: `${SILENCE}/topic-history.ts`,
    changes: [[' && this.#balance > BALANCE.needed;', ';']],
  },
];
