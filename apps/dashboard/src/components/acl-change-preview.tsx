import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { post } from '../data/api-client.js';
import type { TriedRules as Answer, SetRules } from '../data/api-types.js';

/** The number of changes that are listed. The rest are only counted. */
const SHOWN_MAX = 8;

/** Previews which clients a rule change would allow or deny, before it is applied. */
export function RulePreview({ name, rules }: SetRules): JSX.Element {
  const [preview, setPreview] = useState<Answer>();
  const [error, setError] = useState<string>();
  const body = JSON.stringify({ name, rules });
  useEffect(() => {
    post<Answer>('/rules/try', JSON.parse(body)).then(setPreview, (failed: Error) => setError(failed.message));
  }, [body]);
  if (error) return <p class="lost-t">{error}</p>;
  if (!preview) return <p class="dim">Checking the affected clients …</p>;
  const { items, more, missing } = preview;
  const beyond = more + items.length - Math.min(items.length, SHOWN_MAX);
  const unreachable = missing.map(({ node }) => `node ${node}`).join(', ');
  return (
    <div role="status">
      <p>
        {preview.say} {unreachable && `No response from ${unreachable}.`}
      </p>
      {items.length > 0 && (
        <ul class="tried">
          {items.slice(0, SHOWN_MAX).map(({ change, say }) => (
            <li key={say} class={change === 'lost' ? 'lost-t' : ''}>
              <bdi>{say}</bdi>
            </li>
          ))}
          {beyond > 0 && <li>and {beyond.toLocaleString('en')} more</li>}
        </ul>
      )}
    </div>
  );
}
