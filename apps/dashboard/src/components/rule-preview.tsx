import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { post } from '../data/api-client.js';
import type { TriedRules as Answer, SetRules } from '../data/api-types.js';

/** The number of changes that are listed. The rest are only counted. */
const SHOWN_MAX = 8;

/** Previews which clients a rule change would allow or deny, before it is applied. */
export function TriedRules({ name, rules }: SetRules): JSX.Element {
  const [answer, setAnswer] = useState<Answer>();
  const [error, setError] = useState<string>();
  const asked = JSON.stringify({ name, rules });
  useEffect(() => {
    post<Answer>('/rules/try', JSON.parse(asked)).then(setAnswer, (failed: Error) => setError(failed.message));
  }, [asked]);
  if (error) return <p class="lost-t">{error}</p>;
  if (!answer) return <p class="dim">Asking whom it concerns …</p>;
  const { items, more, missing } = answer;
  const beyond = more + items.length - Math.min(items.length, SHOWN_MAX);
  const silent = missing.map(({ node }) => `node ${node}`).join(', ');
  return (
    <div role="status">
      <p>
        {answer.say} {silent && `Without ${silent}.`}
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
