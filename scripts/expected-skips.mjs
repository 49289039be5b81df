// The tests that are skipped even on a machine that has every tool.

const EXPECTED = [
  // Skipped only in the run beside peers.
  /\[alone: /,
];

/** Returns the names of the other skipped tests in the Jest results of one file. */
export const unexpectedSkips = ({ assertionResults }) =>
  assertionResults
    .filter(({ status }) => status !== 'passed' && status !== 'failed')
    .map(({ fullName }) => fullName)
    .filter((name) => !EXPECTED.some((pattern) => pattern.test(name)));
