// The tests that are skipped even on a machine that has every tool.

const EXPECTED = [
  // Skipped only in the run beside peers.
  /\[alone: /,
  // The storage conformance suite skips what a driver does not claim.
  /shard storage on .* (reopening|retention|keeps timestamps monotonic|the full value range of offsets) /,
  /shard storage on .* (retains the latest record|treats an empty payload as a tombstone|keeps one record per key)/,
];

/** Returns the names of the other skipped tests in the Jest results of one file. */
export const unexpectedSkips = ({ assertionResults }) =>
  assertionResults
    .filter(({ status }) => status !== 'passed' && status !== 'failed')
    .map(({ fullName }) => fullName)
    .filter((name) => !EXPECTED.some((pattern) => pattern.test(name)));
