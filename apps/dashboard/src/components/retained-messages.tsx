import type { JSX } from 'preact';
import { useEffect } from 'preact/hooks';
import { change, dryRun } from '../data/api-client.js';
import type { Preview, RetainedMessageList } from '../data/api-types.js';
import { hasRole } from '../data/login-state.js';
import { usePolling } from '../data/use-polling.js';
import { plural } from '../format.js';
import { Confirm } from './confirm-button.js';

const PATH = '/retained-messages';

interface RetainedProps {
  readonly title: string;
  readonly filter: string;
  /** Whether the open topic has a retained message. It comes from the live stream, so it is newer than the count. */
  readonly isTopicRetained: boolean;
}

/** The number of retained messages for a filter, with a delete button. Renders nothing if there are none. */
export function Retained({ title, filter, isTopicRetained }: RetainedProps): JSX.Element | null {
  const { data, refetch } = usePolling<RetainedMessageList>(PATH, { topicFilter: filter, limit: 1 });
  useEffect(refetch, [isTopicRetained]);
  if (!data?.total) return null;
  const { total } = data;
  const messages = plural(total, 'retained message');
  const act = (_form: FormData, preview: Preview | undefined): Promise<string> => {
    const expectedCount = preview?.wouldDelete['retainedMessages'] ?? 0;
    return change('DELETE', PATH, { topicFilter: filter, expectedCount }).finally(refetch);
  };
  return (
    <section>
      <h2>{title}</h2>
      <div>
        {messages} {total === 1 ? 'matches' : 'match'} <code>{filter}</code>.{' '}
        {hasRole('operate') && (
          <Confirm
            label="Delete…"
            isPlain
            preview={() => dryRun('DELETE', PATH, { topicFilter: filter })}
            question="New subscribers receive nothing until the next message is published."
            verb="Delete"
            act={act}
            isDestructive
          />
        )}
      </div>
    </section>
  );
}
