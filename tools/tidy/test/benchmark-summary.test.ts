import { readFileSync } from 'node:fs';
import { describe, expect, it } from '@jest/globals';
import { confidenceInterval } from '../../../benches/statistics.js';

const { readPages, withBlock, withSummaries } = await import(
  new URL('../../../benches/results-page.mjs', import.meta.url).href
);
const { version } = JSON.parse(readFileSync(new URL('../../../package.json', import.meta.url), 'utf8'));
const pages = readPages();
const results = pages['benches/RESULTS.md'];

it("the summary of the benchmark results and the README's table follow the measurements", () => {
  expect(withSummaries(pages, version)).toEqual(pages);
  expect(results + pages['README.md']).not.toContain('not measured');
});

it.each([
  ['2.0.0', { 'one-node': '', 'three-nodes': ' (1.0.0)' }],
  ['2.1.0', { 'one-node': ' (2.0.0)', 'three-nodes': ' (1.0.0)' }],
])('in version %s, each row of the summary names its release if that is an earlier one', (current, labels) => {
  const older = withBlock(pages, 'cluster', 'Measured on 2027-01-01 with 1.0.0');
  const mixed = withBlock(older, 'mqtt', 'Measured on 2027-01-02 with 2.0.0');
  const summary = withSummaries(mixed, current)['benches/RESULTS.md'];
  for (const [anchor, label] of Object.entries(labels))
    expect(summary).toContain(`200 publishers](#${anchor})${label} |`);
});

describe('a new measurement', () => {
  const withPeerCell = (cell: string) => {
    const table = `| Measurement | RobustMQ | NATS, always |\n| --- | --- | --- |\n| 200 publishers, messages/s | 12,345 | ${cell} |`;
    return withSummaries(withBlock(pages, 'cluster', `Measured on 2027-01-01 with 0.1.0\n\n${table}`), version);
  };

  it.each([
    ['11,000 (**1.1×**, 1.02–1.2)', 'wins, 1.1× (1.02–1.2)'],
    ['11,000 (**1.4×**, 0.90–2.2)', 'even, 1.4× (0.90–2.2)'],
    ['11,000 (**0.91×**, 0.85–0.97)', 'loses, 0.91× (0.85–0.97)'],
    ['11,000 (**1.13×**)', 'even, 1.1×'],
    ['11,000 (**11.62×**)', 'wins, 12×'],
  ])('of %s is summarized as "%s", with both figures and its release', (cell, verdict) => {
    const line = `(#three-nodes) (0.1.0) | 12,000 | 11,000 | NATS, always | ${verdict} |`;
    expect(withPeerCell(cell)['benches/RESULTS.md']).toContain(line);
  });

  it('reaches the README', () => {
    expect(withPeerCell('11,000')['README.md']).toContain('| Three nodes, 200 publishers | 12,000 | 11,000 |');
  });
});

it('the interval of a ratio follows the t distribution', () => {
  // The logarithms are -0.1, 0 and 0.1. Their standard error is 0.0577, and t is 4.303 for two degrees of freedom.
  const [least, most] = confidenceInterval([2 * Math.exp(-0.1), 2, 2 * Math.exp(0.1)]);
  expect([least, most]).toEqual([expect.closeTo(1.56), expect.closeTo(2.564)]);
});

it('each section of the benchmark results names its release and machine', () => {
  const openings: string[] = (results + pages['benches/DETAILS.md']).match(/^<!-- (?!summary)[\w-]+ -->\n.*/gm);
  expect(openings.length).toBeGreaterThan(20);
  expect(openings.filter((text) => !/Measured on [\d-]+ with \d+\.\d+\.\d+.*: \d+ cores/.test(text))).toEqual([]);
});
