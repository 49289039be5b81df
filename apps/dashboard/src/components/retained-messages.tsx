import type { JSX } from 'preact';
import { queryString, remove } from '../data/api-client.js';
import type { Done, RetainedList } from '../data/api-types.js';
import { hasRole } from '../data/login-state.js';
import { usePolling } from '../data/use-polling.js';
import { plural } from '../format.js';
import { Confirm } from './confirm-button.js';

/** The number of retained messages for a filter, with a delete button. Renders nothing if there are none. */
export function Retained({ filter }: { filter: string }): JSX.Element | null {
  const { data, refetch } = usePolling<RetainedList>(`/retained${queryString({ filter, limit: 1 })}`);
  if (!data?.total) return null;
  const { total } = data;
  const messages = plural(total, 'retained message');
  const act = async (): Promise<string> => {
    const { say } = await remove<Done>('/retained', { filter, confirm: total });
    refetch();
    return say;
  };
  return (
    <section>
      <h2>Retained</h2>
      <div>
        {messages} {total === 1 ? 'matches' : 'match'} <code>{filter}</code>.{' '}
        {hasRole('operate') && (
          <Confirm
            label="Delete…"
            isPlain
            question={`${messages} matching ${filter} will be deleted on all nodes. New subscribers receive nothing until the next message is published.`}
            verb={`Delete ${messages}`}
            act={act}
            isDestructive
          />
        )}
      </div>
    </section>
  );
}
