import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { nowMs } from '../components/current-time.js';
import { ErrorText } from '../components/error-text.js';
import { SegmentedControl } from '../components/segmented-control.js';
import type { AuditEntryList } from '../data/api-types.js';
import { usePolling } from '../data/use-polling.js';
import { clockTime } from '../format.js';

const SHOWN = [
  ['all', 'All'],
  ['changes', 'Without publishes'],
] as const;

export function AuditLog(): JSX.Element {
  const [shown, show] = useState<(typeof SHOWN)[number][0]>('all');
  const { data, error } = usePolling<AuditEntryList>('/audit', { limit: 1000, includePublishes: shown === 'all' });
  return (
    <>
      <p>Changes made in the dashboard, through the API or with a command, newest first.</p>
      <SegmentedControl label="Show" choices={SHOWN} chosen={shown} onPick={show} />
      <ErrorText error={error} />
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
          {data?.items.map(({ id, createdAt, user, sourceHost, message }) => (
            <tr key={id}>
              <td class="dim" data-t="Time">
                {clockTime(createdAt, nowMs.value)}
              </td>
              <td data-t="User">
                <span>
                  <bdi>{user}</bdi>, from {sourceHost}
                </span>
              </td>
              <td data-t="Change">
                <bdi>{message}</bdi>
              </td>
            </tr>
          ))}
        </tbody>
      </table>
    </>
  );
}
