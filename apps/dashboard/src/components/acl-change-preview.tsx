import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { dryRun } from '../data/api-client.js';
import type { Method, RuleSet, RuleSetPreview } from '../data/api-types.js';
import { describeUnreachable } from '../format.js';
import { Warnings } from './error-text.js';

/** The number of changes that are listed. The rest are only counted. */
const SHOWN_MAX = 8;

/** Returns the request that stores a rule set, or deletes it if it has no rules. */
export const ruleSetRequest = ({ name, rules }: RuleSet): [Method, string, object] =>
  rules.length > 0
    ? ['PUT', '/authorization/rules/{name}', { name, rules }]
    : ['DELETE', '/authorization/rules/{name}', { name }];

/** Previews which clients a rule change would allow or deny, before it is applied. */
export function RulePreview(set: RuleSet): JSX.Element {
  const [preview, setPreview] = useState<RuleSetPreview>();
  const [error, setError] = useState<string>();
  useEffect(() => {
    dryRun<RuleSetPreview>(...ruleSetRequest(set)).then(setPreview, (failed: Error) => setError(failed.message));
  }, [JSON.stringify(set)]);
  if (error) return <p class="lost-t">{error}</p>;
  if (!preview) return <p class="dim">Checking the affected clients …</p>;
  const { permissionChanges: items, omittedChangeCount, warnings, unreachableNodes } = preview;
  const beyond = omittedChangeCount + items.length - Math.min(items.length, SHOWN_MAX);
  return (
    <div role="status">
      <Warnings warnings={warnings} />
      <p>
        {preview.message} {describeUnreachable(unreachableNodes)}
      </p>
      {items.length > 0 && (
        <ul class="tried">
          {items.slice(0, SHOWN_MAX).map(({ change, message }) => (
            <li key={message} class={change === 'lost' ? 'lost-t' : ''}>
              <bdi>{message}</bdi>
            </li>
          ))}
          {beyond > 0 && <li>and {beyond.toLocaleString('en')} more</li>}
        </ul>
      )}
    </div>
  );
}
