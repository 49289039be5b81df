// The tests that are skipped even on a machine that has every tool.

/** For each driver, the requirements of the storage conformance suite that it does not meet. */
const UNMET_REQUIREMENTS = {
  memory: ['manyOpeners', 'manyWriters', 'persistent'],
  'shared memory storage': ['openAt', 'persistent'],
  level: ['manyOpeners', 'manyWriters', 'openAt'],
  'several storages as one': ['manyOpeners', 'manyWriters', 'openAt'],
  postgres: ['openAt'],
  redis: ['openAt'],
  s3: ['groupGenerations', 'manyWriters', 'openAt'],
  'the journal, one node': ['manyOpeners', 'openAt'],
  'a remote journal': ['openAt'],
  'three replicated journals': ['givenClock', 'openAt'],
};

const EXPECTED = [
  // Skipped only in the run beside peers.
  /\[alone: /,
  // The short tests run on the default Node, and the stage `node-versions` runs these on the others.
  /\[needs Node /,
  ...Object.entries(UNMET_REQUIREMENTS).map(
    ([driver, requirements]) => new RegExp(`shard storage on ${driver} .* \\[needs (${requirements.join('|')})\\]$`),
  ),
];

/** Returns the names of the other skipped tests in the Jest results of one file. */
export const unexpectedSkips = ({ assertionResults }) =>
  assertionResults
    .filter(({ status }) => status !== 'passed' && status !== 'failed')
    .map(({ fullName }) => fullName)
    .filter((name) => !EXPECTED.some((pattern) => pattern.test(name)));
