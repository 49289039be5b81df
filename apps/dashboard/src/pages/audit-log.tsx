import type { JSX } from 'preact';
import { nowMs } from '../components/current-time.js';
import type { Changes as ChangesAnswer } from '../data/api-types.js';
import { usePolling } from '../data/use-polling.js';
import { clockTime } from '../format.js';

export function AuditLog(): JSX.Element {
  const { data, error } = usePolling<ChangesAnswer>('/changes');
  return (
    <>
      <p>Who has changed what, here or with a command. The newest stands first.</p>
      {error && <p class="lost-t">{error}</p>}
      {data?.items.length === 0 && <p class="dim">Nothing was changed yet.</p>}
      <table class="stack">
        <thead>
          <tr>
            <th scope="col">Time</th>
            <th scope="col">Who</th>
            <th scope="col">What</th>
          </tr>
        </thead>
        <tbody>
          {data?.items.map(({ atMs, who, from, what }) => (
            <tr key={`${atMs} ${what}`}>
              <td class="dim" data-t="Time">
                {clockTime(atMs, nowMs.value)}
              </td>
              <td data-t="Who">
                <span>
                  <bdi>{who}</bdi>, from {from}
                </span>
              </td>
              <td data-t="What">
                <bdi>{what}</bdi>
              </td>
            </tr>
          ))}
        </tbody>
      </table>
    </>
  );
}
