import type { JSX } from 'preact';
import { nowMs } from '../components/current-time.js';
import type { Changes as ChangesAnswer } from '../data/api-types.js';
import { usePolling } from '../data/use-polling.js';
import { clockTime } from '../format.js';

export function AuditLog(): JSX.Element {
  const { data, error } = usePolling<ChangesAnswer>('/changes');
  return (
    <>
      <p>Changes made in the dashboard or with a command, newest first.</p>
      {error && <p class="lost-t">{error}</p>}
      {data?.items.length === 0 && <p class="dim">No changes yet.</p>}
      <table class="stack">
        <thead>
          <tr>
            <th scope="col">Time</th>
            <th scope="col">User</th>
            <th scope="col">Change</th>
          </tr>
        </thead>
        <tbody>
          {data?.items.map(({ atMs, who, from, what }) => (
            <tr key={`${atMs} ${what}`}>
              <td class="dim" data-t="Time">
                {clockTime(atMs, nowMs.value)}
              </td>
              <td data-t="User">
                <span>
                  <bdi>{who}</bdi>, from {from}
                </span>
              </td>
              <td data-t="Change">
                <bdi>{what}</bdi>
              </td>
            </tr>
          ))}
        </tbody>
      </table>
    </>
  );
}
