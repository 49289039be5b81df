// Measures the operations beside the message path, each at two sizes, beside a peer or a baseline.

import type { BenchContext, Report } from './section.js';

/** `--scenarios` selects among these names. */
const SUBJECTS: Readonly<Record<string, () => Promise<{ run(context: BenchContext): Promise<Report> }>>> = {
  listings: () => import('./operations/listings.js'),
  access: () => import('./operations/access.js'),
  commands: () => import('./operations/commands.js'),
  'http-publish': () => import('./operations/http-publish.js'),
  metadata: () => import('./operations/metadata.js'),
  replay: () => import('./operations/replay.js'),
  erasure: () => import('./operations/erasure.js'),
  'share-groups': () => import('./operations/share-groups.js'),
};

export async function run(context: BenchContext): Promise<Report> {
  const reports: Report[] = [];
  for (const name of context.scenarios ?? Object.keys(SUBJECTS)) {
    const load = SUBJECTS[name];
    if (load === undefined) throw new Error(`Unknown scenario ${name}. The scenarios are: ${Object.keys(SUBJECTS)}.`);
    reports.push(await (await load()).run(context));
  }
  const joined = (part: keyof Report) => reports.flatMap((report) => report[part] || []).join('\n\n');
  return { markdown: joined('markdown'), comparison: joined('comparison') };
}
