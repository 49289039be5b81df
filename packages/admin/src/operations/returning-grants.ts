// Finds the grants that a file would bring back, although a stored revision has removed them. That usually means that
// the file is an outdated export. Pure.

import type { SharedFile } from '@robustmq/node-runtime';
import { type Revision, sourceOf } from '@robustmq/roles';
import { readIfValid } from './settings-candidate.js';

const LISTED_MAX = 10;

/** Describes each grant of a file. Undefined if this release cannot read the file. */
function grantsOf(file: SharedFile): Set<string> | undefined {
  const config = readIfValid(file)?.config;
  if (config === undefined) return undefined;
  const { acl, auth } = config.mqtt;
  const allowRules = (rules: readonly string[] = []) =>
    rules.map((rule) => rule.trim().replace(/\s+/g, ' ')).filter((rule) => rule.startsWith('allow'));
  return new Set([
    ...allowRules(acl.rules).map((rule) => `the rule "${rule}"`),
    ...allowRules(acl.share_rules).map((rule) => `the share rule "${rule}"`),
    ...Object.keys(auth.users).map((name) => `the user ${name}`),
    ...Object.entries(config.queues).flatMap(([queue, { consumers = [] }]) =>
      consumers.map((name) => `the consumer ${name} of the queue ${queue}`),
    ),
  ]);
}

/** `revisions` are the history, newest first. Returns the warnings. */
export function returningGrants(file: SharedFile, revisions: readonly Revision[]): string[] {
  const history = revisions.flatMap((revision) => {
    const grants = grantsOf(sourceOf(revision));
    return grants ? { revision, grants } : [];
  });
  // The file may omit a URL that is a secret of the nodes.
  const grants = grantsOf(file) ?? grantsOf({ ...file, secrets: revisions[0]?.secrets }) ?? [];
  const returning = [...grants].flatMap((grant) => {
    const removal = history[history.findIndex((one) => one.grants.has(grant)) - 1]?.revision;
    return removal ? `${grant}, which ${removal.user} removed in revision ${removal.revision}` : [];
  });
  if (returning.length === 0) return [];
  const more = returning.length > LISTED_MAX ? [`${returning.length - LISTED_MAX} more grants`] : [];
  return [
    `This file brings back ${[...returning.slice(0, LISTED_MAX), ...more].join('; ')}. If it is an outdated copy, make your change in a new \`config export\`.`,
  ];
}
