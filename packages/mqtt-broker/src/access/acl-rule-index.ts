import { type AclRule, widestOf } from './acl-rule.js';

/** The name of a stored rule set, or undefined for the configured rules. */
export type SetName = string | undefined;

/** A rule with its position in the evaluation order. */
export interface RuleEntry {
  readonly rule: AclRule;
  readonly set: SetName;
  readonly position: number;
}

/** The subject of a rule, or the client that makes a request. */
export type Subject = Pick<AclRule, 'clientId' | 'username'>;

/** A node of a burst trie. A leaf holds all rules below it; an inner node only those whose filter ends there. */
interface RuleNode {
  entries: RuleEntry[];
  /** By level, including `+` and `#`. */
  children: Map<string, RuleNode> | undefined;
}

/** Most users have fewer rules than this, and so cost one node. */
const LEAF_ENTRIES_MAX = 8;

/** Indexes rules by subject and then by topic level, so that a check visits only a few of thousands of rules. */
export class AclRuleIndex {
  readonly #subjects = new Map<string, RuleNode>();

  add(entry: RuleEntry): void {
    const path = pathOf(entry);
    let siblings = this.#subjects;
    for (const [depth, key] of path.entries()) {
      const children = siblings.get(key)?.children;
      if (children !== undefined && depth + 1 < path.length) {
        siblings = children;
        continue;
      }
      const node = append(siblings, key, entry);
      if (children === undefined && node.entries.length > LEAF_ENTRIES_MAX) split(node, depth + 1);
      return;
    }
  }

  /** Removes the entries of one set. */
  delete(entries: readonly RuleEntry[]): void {
    const cleaned = new Set<RuleNode>();
    for (const entry of entries) {
      const visited = this.#nodesOn(pathOf(entry));
      const last = visited.at(-1)?.node;
      if (last === undefined || cleaned.has(last)) continue;
      cleaned.add(last);
      last.entries = last.entries.filter(({ set }) => set !== entry.set);
      for (const { siblings, key, node } of visited.reverse())
        if (node.entries.length === 0 && !node.children?.size) siblings.delete(key);
    }
  }

  #nodesOn(path: readonly string[]) {
    const visited: { siblings: Map<string, RuleNode>; key: string; node: RuleNode }[] = [];
    let siblings: RuleNode['children'] = this.#subjects;
    for (const key of path) {
      const node: RuleNode | undefined = siblings?.get(key);
      if (siblings === undefined || node === undefined) break;
      visited.push({ siblings, key, node });
      siblings = node.children;
    }
    return visited;
  }

  /** Returns, in no order, the rules that may apply to the client and to a topic name or filter, and a few others. */
  candidates(topic: string, { clientId, username = '' }: Subject): RuleEntry[] {
    const keys = ['', keyOf({ clientId: undefined, username })];
    if (clientId !== undefined) keys.push(keyOf({ clientId, username }));
    const open = keys.map((key) => ({ node: this.#subjects.get(key), at: 0 }));
    const levels = topic.split('/');
    const found: RuleEntry[] = [];
    for (let next = open.pop(); next !== undefined; next = open.pop()) {
      const { node, at } = next;
      if (node === undefined) continue;
      const { entries, children } = node;
      const level = levels[at];
      if (!children?.size || level === undefined || level === '#') for (const entry of entries) found.push(entry);
      for (const child of matching(children, level)) open.push({ node: child, at: level === '#' ? at : at + 1 });
    }
    return found;
  }
}

/** Here a wildcard matches any level, including `$x`. */
function matching(children: RuleNode['children'], level: string | undefined): Iterable<RuleNode | undefined> {
  if (children === undefined) return [];
  if (level === '#' || level === '+') return children.values();
  return (level === undefined ? ['#'] : [level, '+', '#']).map((key) => children.get(key));
}

function append(siblings: Map<string, RuleNode>, key: string, entry: RuleEntry): RuleNode {
  const known = siblings.get(key);
  known?.entries.push(entry);
  const node = known ?? { entries: [entry], children: undefined };
  siblings.set(key, node);
  return node;
}

function split(leaf: RuleNode, depth: number): void {
  leaf.children = new Map();
  for (const entry of leaf.entries.splice(0)) {
    const key = pathOf(entry)[depth];
    if (key === undefined) leaf.entries.push(entry);
    else append(leaf.children, key, entry);
  }
}

const pathOf = ({ rule }: RuleEntry): string[] => [keyOf(rule), ...widestOf(rule).split('/')];

/** A rule that names both a client and a user is indexed by the client. */
function keyOf({ clientId, username }: Subject): string {
  if (clientId !== undefined) return `client ${clientId}`;
  return username === undefined ? '' : `user ${username}`;
}
