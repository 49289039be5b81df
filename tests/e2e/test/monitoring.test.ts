// The alerts and the Grafana dashboard in packaging/monitoring, and the scrape configuration in the manual.

import { execFileSync } from 'node:child_process';
import { copyFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from '@jest/globals';
import { parse } from 'yaml';
import { itWith } from '../src/it-with.js';
import { blocksIn } from '../src/manual.js';
import { repositoryRoot } from '../src/server-process.js';

const directory = join(repositoryRoot, 'packaging/monitoring');
const read = (file: string) => readFileSync(join(directory, file), 'utf8');
const alerts: { readonly alert: string; readonly expr: string }[] = parse(read('robustmq-alerts.yml')).groups[0].rules;
const panels: { readonly targets: { readonly expr: string }[] }[] = JSON.parse(read('robustmq-grafana.json')).panels;
const queries = panels.flatMap(({ targets }) => targets.map(({ expr }) => expr.replaceAll('$__rate_interval', '1m')));

const scratch = mkdtempSync(join(tmpdir(), 'robustmq-monitoring-'));
afterAll(() => rmSync(scratch, { recursive: true, force: true }));

const promtool = (...args: string[]) => execFileSync('promtool', args, { cwd: scratch, encoding: 'utf8' });
const itWithPromtool = itWith('promtool', 'checks of the files for Prometheus');

it('alerts and panels use only metrics that the reference lists', () => {
  const expressions = [...alerts.map(({ expr }) => expr), ...queries];
  const names = expressions.flatMap((expr) => expr.match(/\w+(?=\{)/g) ?? []);
  expect(names.length).toBeGreaterThanOrEqual(expressions.length);
  const reference = readFileSync(join(repositoryRoot, 'docs/reference/metrics.md'), 'utf8');
  const unknown = names
    .filter((name) => !/^(up$|process_)/.test(name))
    .map((name) => name.replace(/_bucket$/, '').replace(/^journal_wal_/, 'meta_wal_')) // both logs share their rows
    .filter((name) => !reference.includes(`\`${name}\``));
  expect(unknown).toEqual([]);
});

itWithPromtool('every alert fires when it should', () => {
  const files = ['robustmq-alerts.test.yml', 'robustmq-alerts.hourly.test.yml'];
  const tests = files.map(read).join('');
  expect(alerts.filter(({ alert }) => !tests.includes(`alertname: ${alert}\n`))).toEqual([]);
  for (const file of files) expect(promtool('test', 'rules', join(directory, file))).toContain('SUCCESS');
});

itWithPromtool("the dashboard's queries are valid PromQL", () => {
  const rules = queries.map((expr, index) => ({ record: `query${index}`, expr }));
  writeFileSync(join(scratch, 'queries.yml'), JSON.stringify({ groups: [{ name: 'dashboard', rules }] }));
  expect(promtool('check', 'rules', 'queries.yml')).toContain(`${queries.length} rules found`);
});

itWithPromtool("the manual's configuration loads the alerts", () => {
  const block = blocksIn(repositoryRoot, 'docs/monitor.md').find(({ text }) => text.startsWith('# prometheus.yml'));
  writeFileSync(join(scratch, 'prometheus.yml'), block?.text ?? '');
  copyFileSync(join(directory, 'robustmq-alerts.yml'), join(scratch, 'robustmq-alerts.yml'));
  expect(promtool('check', 'config', 'prometheus.yml')).toContain(`${alerts.length} rules found`);
});
