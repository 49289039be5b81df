import { readFileSync } from 'node:fs';
import { expect, it } from '@jest/globals';

const benches = new URL('../../../benches/', import.meta.url);

it('the summary of the benchmark results follows their tables', async () => {
  const { withSummary } = await import(new URL('results-page.mjs', benches).href);
  const page = readFileSync(new URL('RESULTS.md', benches), 'utf8');
  expect(withSummary(page)).toBe(page);
  expect(page).not.toContain('| not measured |');
  const changed = page.replace(/^(\| Idle server, MiB .*\*\*)[\d.]+×/m, (_, start) => `${start}2.00×`);
  expect(withSummary(changed)).toMatch(/Memory of an idle server.* wins, 2.00×/);
});

it('each section of the benchmark results names its release and machine', () => {
  const page = readFileSync(new URL('RESULTS.md', benches), 'utf8');
  const openings = page.match(/^<!-- (?!summary)[\w-]+ -->\n.*/gm) ?? [];
  expect(openings.length).toBeGreaterThan(20);
  expect(openings.filter((text) => !/Measured on [\d-]+ with \d+\.\d+\.\d+.*: \d+ cores/.test(text))).toEqual([]);
});
