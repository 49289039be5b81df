// Finds the running nodes that lack a role on which the cluster still counts. Pure.

import { type NodeRow, runningIds } from './node-rows.js';

export interface MissingRole {
  readonly node: number;
  readonly role: 'meta' | 'journal';
}

/** `members` has the node ids of the metadata service's Raft members. */
export function missingRoles(rows: readonly NodeRow[], members: readonly number[] = []): MissingRole[] {
  // A cluster in which no node runs a journal stores its messages elsewhere, or reports them as unavailable.
  const hasJournal = runningIds(rows, 'journal').length > 0;
  return rows.flatMap(({ id, registration, journalMode }) => {
    const isExpected = { meta: members.includes(id), journal: hasJournal && journalMode === 'serves' };
    return (['meta', 'journal'] as const)
      .filter((role) => isExpected[role] && registration?.roles.includes(role) === false)
      .map((role) => ({ node: id, role }));
  });
}

export function describeMissingRole({ node, role }: MissingRole): {
  readonly finding: string;
  readonly advice: string;
} {
  if (role === 'meta')
    return {
      finding: `node ${node} is a metadata member, but runs without the meta role`,
      advice: `Restart node ${node} with the meta role, or give up its vote for good with \`members remove ${node}\``,
    };
  return {
    finding: `node ${node} is in service as a journal node, but runs no journal`,
    advice: `Restart node ${node} with the journal role, or run \`journal drain ${node}\``,
  };
}
