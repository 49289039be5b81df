import { assert } from '@robustmq/stdx/assert';
import type { AclRule } from './acl-rule.js';

/** A node of the topic trie, representing one filter level. */
interface Level {
  /** Child nodes by level, including `+` and `#`. */
  readonly below: Map<string, Level>;
  /** Ascending indexes of the rules whose filter ends at this node, grouped by keyOf(). */
  readonly ruleIndexes: Map<string, number[]>;
}

/** The subject of a rule, or the client that makes a request. */
type Subject = Pick<AclRule, 'clientId' | 'username'>;

/** An ordered rule list, indexed by client and topic level, so that a check visits only a few of thousands of rules. */
export class AclRuleIndex {
  readonly #all: readonly AclRule[];
  readonly #topics = newLevel();

  constructor(rules: readonly AclRule[]) {
    this.#all = rules;
    for (const [place, rule] of rules.entries()) {
      let end = this.#topics;
      for (const level of widestOf(rule).split('/')) end = childOf(end, level);
      const key = keyOf(rule);
      const same = end.ruleIndexes.get(key);
      if (same) same.push(place);
      else end.ruleIndexes.set(key, [place]);
    }
  }

  /**
   * Calls `ask` in rule order for each rule that may apply to the client and topic. Returns the first defined result.
   */
  firstOf<Answer>(topic: string, client: Subject, ask: (rule: AclRule) => Answer | undefined): Answer | undefined {
    const keys = ['', keyOf({ clientId: undefined, username: client.username ?? '' })];
    if (client.clientId !== undefined) keys.push(keyOf(client));
    const ruleIndexes: number[] = [];
    for (const level of meeting(this.#topics, topic.split('/')))
      for (const key of new Set(keys)) for (const place of level.ruleIndexes.get(key) ?? []) ruleIndexes.push(place);
    for (const place of ruleIndexes.sort((a, b) => a - b)) {
      const rule = this.#all[place];
      assert(rule !== undefined, 'the rule index must be in range');
      const answer = ask(rule);
      if (answer !== undefined) return answer;
    }
    return undefined;
  }
}

const newLevel = (): Level => ({ below: new Map(), ruleIndexes: new Map() });

function childOf({ below }: Level, name: string): Level {
  const known = below.get(name) ?? newLevel();
  below.set(name, known);
  return known;
}

const widestOf = ({ filter }: AclRule): string => (typeof filter === 'string' ? filter : filter.widest);

/** Returns the index key. A rule that names both a client and a user is indexed by the client. */
function keyOf({ clientId, username }: Subject): string {
  if (clientId !== undefined) return `client ${clientId}`;
  return username === undefined ? '' : `user ${username}`;
}

/** Yields the trie nodes whose filters overlap `levels`. Here a wildcard matches any level, including `$x`. */
function* meeting(topics: Level, levels: readonly string[]): Generator<Level> {
  const open = [{ level: topics, at: 0 }];
  for (let next = open.pop(); next !== undefined; next = open.pop()) {
    const { level, at } = next;
    const name = levels[at];
    if (name === '#') {
      yield level;
      for (const below of level.below.values()) open.push({ level: below, at });
      continue;
    }
    const rest = level.below.get('#');
    if (rest) yield rest;
    if (name === undefined) yield level;
    else if (name === '+') {
      for (const [other, below] of level.below) if (other !== '#') open.push({ level: below, at: at + 1 });
    } else {
      for (const other of [name, '+']) {
        const below = level.below.get(other);
        if (below) open.push({ level: below, at: at + 1 });
      }
    }
  }
}
