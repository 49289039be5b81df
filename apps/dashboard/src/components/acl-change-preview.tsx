import type { JSX } from 'preact';
import type { Condition } from '../data/api-client.js';
import type { Method, RuleSet, RuleSetPreview } from '../data/api-types.js';

/** The number of changes that are listed. The rest are only counted. */
const SHOWN_MAX = 8;

/** The new rules of a set, and the revision from which they were derived. */
export type RuleSetChange = Omit<RuleSet, 'revision'> & Required<Condition>;

/** Returns the request that stores a rule set, or deletes it if it has no rules. */
export const ruleSetRequest = ({ name, rules, revision }: RuleSetChange): [Method, string, object, Condition] =>
  rules.length > 0
    ? ['PUT', '/authorization/rules/{name}', { name, rules }, { revision }]
    : ['DELETE', '/authorization/rules/{name}', { name }, { revision }];

/** The clients that a rule change would allow or deny. */
export function PermissionChanges({
  permissionChanges: items,
  omittedChangeCount,
}: RuleSetPreview): JSX.Element | null {
  if (items.length === 0) return null;
  const beyond = omittedChangeCount + items.length - Math.min(items.length, SHOWN_MAX);
  return (
    <ul class="tried">
      {items.slice(0, SHOWN_MAX).map(({ change, message }) => (
        <li key={message} class={change === 'lost' ? 'lost-t' : ''}>
          <bdi>{message}</bdi>
        </li>
      ))}
      {beyond > 0 && <li>and {beyond.toLocaleString('en')} more</li>}
    </ul>
  );
}
