// Planted faults in the detection of silent topics. planted-faults.mjs describes the format.

const SILENCE = 'packages/mqtt-broker/src/publishing/silence';

export const SILENCE_PLANTED_FAULTS = [
  {
    name: 'restart-is-a-gap',
    what: 'a restart counts as a gap, so limits grow and stopped topics are reported late',
    file: `${SILENCE}/topic-history.ts`,
    changes: [['if (this.last >= interruptedAt) this.observe(gap);', 'if (true) this.observe(gap);']],
  },
  {
    name: 'no-time-to-reconnect',
    what: 'clients have no time to return after a restart',
    file: `${SILENCE}/topic-table.ts`,
    changes: [['if (this.size > 0) this.interruptedAt = now;', '']],
  },
  {
    name: 'learns-bursts',
    what: 'a topic that is published in bursts gets a limit',
    file: `${SILENCE}/topic-history.ts`,
    changes: [[' && this.#balance > BALANCE.needed;', ';']],
  },
];
