// Decides whether a denial may delete data. Each broker of a cluster may read its own configuration file, so another
// broker may allow what this one denies. Such a denial is "contested": the client is refused, but its subscription and
// messages are kept. A denial by rules that all brokers share is final, unless a differing setting changes what those
// rules decide.

import { covers, overlaps } from '../protocol/topic-filter.js';
import { type Acl, type AclDefault, plainNamesOf } from './acl.js';
import { type AclRule, filtersFor, parseConfiguredRule } from './acl-rule.js';
import type { ClientIdentity } from './authorizer.js';

interface ConfiguredRules {
  readonly rules: readonly string[];
  readonly default: AclDefault;
}

/**
 * @internal A difference in the settings that can make another broker allow more, even with the same rules:
 *   - `names`: it may know a client by another name.
 *   - `logins`: it may know an anonymous client by name, or get other rules and claims for a login that has some.
 *   - `loginRules`: it may take rules from a login that has none here.
 *   - `parts`: it may grant a subscription that is partly readable.
 *   - `unknown`: its rules are not known, or may use other claims.
 */
export type RuleInput = 'names' | 'logins' | 'loginRules' | 'parts' | 'unknown';

/** @internal How the other brokers differ from this one. */
export interface AccessDifferences {
  /** The configured rules of other brokers, where they differ. */
  readonly rules: readonly ConfiguredRules[];
  /** Whether other brokers have other logins or authorizers, whose verdicts are unknown here. */
  readonly hasOthers: boolean;
  /** How those differences affect the verdicts of the rules. Default: `unknown`. */
  readonly ruleInputs?: readonly RuleInput[];
}

export const NO_DIFFERENCES: AccessDifferences = { rules: [], hasOthers: false };

interface PeerAcl {
  readonly acl: Acl;
  /** The rules that can make the peer allow more: its additional allow rules, and the deny rules that it lacks. */
  readonly widening: readonly AclRule[];
}

export class PeerAccess {
  readonly #ownAcl: Acl;
  #differences = NO_DIFFERENCES;
  #peers: readonly PeerAcl[] = [];

  constructor(own: Acl) {
    this.#ownAcl = own;
  }

  get hasOtherLogins(): boolean {
    return this.#differences.hasOthers;
  }

  /** Must also be called after each change of this broker's rules, because the peers share the stored ones. */
  update(differences = this.#differences): void {
    this.#differences = differences;
    const own = this.#ownAcl.rules.rulesOf(undefined);
    const aclOf = (peer: ConfiguredRules): PeerAcl => {
      const rules = peer.rules.map(parsePeerRule);
      return {
        acl: this.#ownAcl.with(new Map([[undefined, rules]]), peer.default),
        widening: wideningRules(own, rules),
      };
    };
    this.#peers = differences.rules.map(aclOf);
  }

  /** Whether another broker may keep this subscription, or one of its messages, although this one does not. */
  contests(client: ClientIdentity, filter: string, request: { topicFilter: string }, isDenied: boolean): boolean {
    const { hasOthers } = this.#differences;
    if (!hasOthers && this.#peers.length === 0) return false;
    if (!isDenied && this.#ownAcl.mayRead(client, filter) === 'allow') return false;
    const isDoubtful = hasOthers && (isDenied || client.loginPermissions !== undefined);
    if (isDoubtful && !this.#followsFromRules(client, filter, request, { isDenied })) return true;
    const mayApply = (ruleFilter: string): boolean => overlaps(ruleFilter, filter) || filter.startsWith('$');
    const keepsMore = ({ acl, widening }: PeerAcl): boolean => {
      if (acl.maySubscribe(client, filter, request) === 'deny') return false;
      if (isDenied || (acl.defaultFor(client) === 'allow' && this.#ownAcl.defaultFor(client) === 'deny')) return true;
      return widening.some((rule) => filtersFor(rule, plainNamesOf(client)).some(mayApply));
    };
    return this.#peers.some(keepsMore);
  }

  /** Whether the same rules give the same verdict on every broker, whatever else differs. */
  #followsFromRules(
    client: ClientIdentity,
    filter: string,
    request: { topicFilter: string },
    { isDenied }: { readonly isDenied: boolean },
  ): boolean {
    const { ruleInputs = ['unknown'] } = this.#differences;
    // An authorizer's verdict is unknown elsewhere, and so are the share rules and consumers.
    if (request.topicFilter.startsWith('$share/')) return false;
    if (isDenied && this.#ownAcl.maySubscribe(client, filter, request) !== 'deny') return false;
    const [verdict, denied = ''] = this.#ownAcl.readRules(client, filter).server[0] ?? [];
    const isDeniedByRule = verdict === 'deny' && covers(denied, filter);
    const matters: Record<RuleInput, boolean> = {
      names: true,
      logins: client.username === undefined || client.loginPermissions !== undefined,
      loginRules: !isDeniedByRule,
      parts: !isDeniedByRule && /[+#]/.test(filter),
      unknown: true,
    };
    return !ruleInputs.some((input) => matters[input]);
  }

  /** Whether the rules of another broker allow a will or a delayed message that those of this one deny. */
  wouldPublish(client: ClientIdentity, topicName: string): boolean {
    if (this.#peers.length === 0 || this.#ownAcl.mayPublish(client, topicName) === 'allow') return false;
    return this.#peers.some(({ acl }) => acl.mayPublish(client, topicName) === 'allow');
  }
}

/** A rule that cannot be parsed comes from a later release, and is assumed to allow everything. */
function parsePeerRule(line: string): AclRule {
  try {
    return parseConfiguredRule(line);
  } catch {
    return parseConfiguredRule('allow all #');
  }
}

function wideningRules(own: readonly AclRule[], peer: readonly AclRule[]): AclRule[] {
  const [ownLines, peerLines] = [own, peer].map((rules) => new Set(rules.map(({ line }) => line)));
  const common = own.filter(({ line }) => peerLines?.has(line));
  return [
    ...peer.filter(({ line, permission }) => permission === 'allow' && !ownLines?.has(line)),
    ...own.filter(({ line, permission }) => permission === 'deny' && !peerLines?.has(line)),
    // The order matters too, because the first matching rule decides.
    ...peer.filter(({ line }) => ownLines?.has(line)).filter(({ line }, index) => line !== common[index]?.line),
  ].filter(({ action }) => action !== 'publish');
}
