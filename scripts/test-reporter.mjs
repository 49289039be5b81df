// Jest's own reporter names generated batch files. This one prints a line for each label, such as a package, when all
// files with that label have run. It prints a failure at once.
import { relative, sep } from 'node:path';
import { root } from './run.mjs';

const print = (text) => process.stderr.write(`${text}\n`);

export default class LabelReporter {
  #labels;
  #results = new Map();

  /** `labels` has the label of each file, by its path from the repository root. */
  constructor(_config, { labels }) {
    this.#labels = labels;
  }

  onTestFileResult({ path, context }, result) {
    const label = this.#labels[relative(root, path).replaceAll(sep, '/')];
    const title = [label, context.config.displayName?.name].filter(Boolean).join(' ');
    if (result.failureMessage) print(`Failure in ${title}:\n${result.failureMessage}`);
    for (const { message } of (result.failureMessage && result.console) || []) print(message);
    const results = [...(this.#results.get(label) ?? []), result];
    this.#results.set(label, results);
    if (results.length < Object.values(this.#labels).filter((one) => one === label).length) return;
    const sum = (read) => results.reduce((total, one) => total + read(one), 0);
    const passed = sum((one) => one.numPassingTests);
    const status = results.some((one) => one.failureMessage) ? 'FAIL' : passed > 0 ? 'PASS' : 'SKIP';
    print(`${status} ${title} (${passed} passed, ${(sum((one) => one.perfStats.runtime) / 1000).toFixed()} s)`);
  }
}
