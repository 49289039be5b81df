// Users should meet one spelling of each setting. The earlier ones belong on one reference page.

import type { Finding, Passage } from './finding.js';
import type { SourceFile } from './source-file.js';

const ENTRY_LISTS = String.raw`\b(?:share_groups|topics\.streams|kafka\.partitions)\b|\b(?:streams|partitions)(?: =|:) \[['"]`;
const ENTRY_OPTIONS =
  '(?<![\\w?&.-])(?:(?:keep|store|filter|strategy|ack_timeout|max_deliveries|max_inflight|retry_delay)=|bytes=[\\d.]+[KMGT])';

const EXEMPT = [
  'docs/reference/earlier-forms.md',
  'packages/stdx/src/config-entry-formats.ts', // explains a malformed entry
  'packages/roles/src/settings/protections.ts', // only the earlier form can say that there are no streams
  'packages/node-runtime/README.md', // reads the fields of `Config`
  'packaging/helm/robustmq/templates/settings.yaml', // pods of 0.5.0 read its output during an upgrade
];

/** Returns a check for the earlier names in the JSON Schema of the configuration, and for one-line entries. */
export function earlierSettingsCheck(schema: string): (passage: Passage) => Finding[] {
  const names = schema.match(/(?<="\^)\w+_(?:ms|seconds|bytes)(?=\$")/g) ?? [];
  const withUnits = `\\b(?:${names.join('|')})\\b|__(?:${names.join('|').toUpperCase()})\\b`;
  const earlier = new RegExp([withUnits, ENTRY_LISTS, ENTRY_OPTIONS].join('|'));
  return ({ path, line, text }) => {
    const found = EXEMPT.includes(path) ? undefined : earlier.exec(text)?.[0];
    if (found === undefined) return [];
    return [{ rule: 'earlier-setting', path, line, what: `write the current form of ${found} (${EXEMPT[0]})` }];
  };
}

/** Returns the texts that the product may show. A string without a space is a key. */
export function messagesOf(file: SourceFile): Passage[] {
  if (file.isTest || !/^(packages|apps)\//.test(file.path)) return [];
  return file.nodes
    .filter(({ type }) => type === 'StringLiteral' || type === 'TemplateElement' || type === 'JSXText')
    .filter(({ type, raw }) => type !== 'StringLiteral' || String(raw).includes(' '))
    .map((node) => ({ path: file.path, line: file.firstLine(node), text: String(node['raw']) }));
}
