// Planted faults that found a second cluster or repeat a node id. ../README.md has the rules for a fault.

const JOIN = 'packages/roles/src/join';

export const JOIN_PLANTED_FAULTS = [
  {
    name: 'founds-alone',
    scenario: 'emptied-voters',
    what: 'a wiped node with a list of one founds a second cluster',
    violations: [
      /^the nodes belong to several clusters/,
      /^node\d exits with 78: .*the data directory belongs to another cluster/,
    ],
    file: `${JOIN}/founding-decision.ts`,
    changes: [['probes.length === 1 && !bootstrap', 'false']],
  },
  {
    name: 'repeats-id',
    scenario: 'formation',
    what: 'two nodes that join at once get the same id',
    violations: [
      /^two nodes serve with the same id/,
      /^node\d exits with 69: .*: node \d+ is registered by another process/,
    ],
    file: `${JOIN}/joined-nodes.ts`,
    changes: [['when: [unchanged(JOIN_KEYS.nextId, counter)]', 'when: []']],
  },
  {
    name: 'founds-without-answer',
    scenario: 'emptied-voters',
    what: "a wiped founder takes its old id while it cannot reach the cluster's members",
    violations: [/^node\d exits with 1: .*Node \d+ has a different data directory/],
    file: `${JOIN}/founding-decision.ts`,
    changes: [
      [
        'if (standing === undefined) return',
        'if (standing === undefined) return undefined;\n  if (standing === undefined) return',
      ],
    ],
  },
];
