import type { JSX } from 'preact';
import { remove, search } from '../data/api-client.js';
import type { Done, RetainedList } from '../data/api-types.js';
import { may } from '../data/login.js';
import { useAnswer } from '../data/use-polling.js';
import { plural } from '../format.js';
import { Confirm } from './confirm-button.js';

/** The number of retained messages for a filter, with a delete button. Renders nothing if there are none. */
export function Retained({ filter }: { filter: string }): JSX.Element | null {
  const { answer, again } = useAnswer<RetainedList>(`/retained${search({ filter, limit: 1 })}`);
  if (!answer?.total) return null;
  const { total } = answer;
  const messages = plural(total, 'retained message');
  const act = async (): Promise<string> => {
    const { say } = await remove<Done>('/retained', { filter, confirm: total });
    again();
    return say;
  };
  return (
    <section>
      <h2>Retained</h2>
      <div>
        {messages} of <code>{filter}</code> {total === 1 ? 'waits' : 'wait'} for who subscribes later.{' '}
        {may('operate') && (
          <Confirm
            label="Delete…"
            isPlain
            question={`${messages} of ${filter} will be deleted on all nodes. Who subscribes later gets nothing until the next message.`}
            verb={`Delete ${messages}`}
            act={act}
            isGrave
          />
        )}
      </div>
    </section>
  );
}
