// Planted faults that found a second cluster or repeat a node id, by replacing expressions in the sources.

const JOIN = 'packages/roles/src/join';

export const JOIN_PLANTED_FAULTS = [
  {
    name: 'founds-alone',
    scenario: 'emptied-voters',
    what: 'a wiped node with a list of one founds a second cluster',
    file: `${JOIN}/founding-decision.ts`,
    changes: [['probes.length === 1 && !bootstrap', 'false']],
  },
  {
    name: 'repeats-id',
    scenario: 'formation',
    what: 'two nodes that join at once get the same id',
    file: `${JOIN}/joined-nodes.ts`,
    changes: [['when: [unchanged(JOIN_KEYS.nextId, counter)]', 'when: []']],
  },
  {
    name: 'founds-without-answer',
    scenario: 'emptied-voters',
    what: "a wiped founder takes its old id while it cannot reach the cluster's members",
    file: `${JOIN}/founding-decision.ts`,
    changes: [
      [
        'if (standing === undefined) return',
        'if (standing === undefined) return undefined;\n  if (standing === undefined) return',
      ],
    ],
  },
];
