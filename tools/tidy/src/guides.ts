// A guide teaches one way to change a setting, which is `reload`. The stored configuration is a topic of clusters.

import type { Finding } from './finding.js';

const GUIDE = /^docs\/[^/]+\.md$/;
const EXEMPT = ['docs/cluster.md', 'docs/upgrade.md'];

/** Finds `config apply` in a guide that should not name it, also if a line break splits it. */
export function checkGuide(path: string, text: string): Finding[] {
  if (!GUIDE.test(path) || EXEMPT.includes(path)) return [];
  return [...text.matchAll(/\bconfig\s+apply\b/g)].map(({ index }) => ({
    rule: 'config-apply',
    path,
    line: text.slice(0, index).split('\n').length,
    what: 'say `reload`, or link to docs/cluster.md#configure-the-cluster',
  }));
}
