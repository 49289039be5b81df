import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { post } from '../data/api-client.js';
import type { Rewind, RewindRequest } from '../data/api-types.js';
import { Confirm } from './confirm-button.js';
import { ChangeForm, fieldValue } from './submit-form.js';

const reveal = (element: HTMLElement | null): void => void element?.scrollIntoView({ block: 'nearest' });

/** Previews a rewind, and runs it after a confirmation. Editing the form discards the preview. */
export function RewindForm({ id }: { id: string }): JSX.Element {
  const [shown, setShown] = useState<Rewind & Pick<RewindRequest, 'stream'>>();
  const { timeZone } = Intl.DateTimeFormat().resolvedOptions();
  const send = async (request: Pick<RewindRequest, 'from' | 'stream' | 'dryRun'>): Promise<string> => {
    const result = await post<Rewind>('/client/rewind', { id, timeZone, ...request });
    setShown({ ...result, stream: request.stream });
    return result.say;
  };
  const preview = async (form: FormData): Promise<undefined> => {
    setShown(undefined);
    await send({ from: fieldValue(form, 'from') ?? '', stream: fieldValue(form, 'stream'), dryRun: true });
  };
  return (
    <div class="after" onInput={() => setShown(undefined)}>
      <ChangeForm verb="Preview" act={preview}>
        <label>
          From ({timeZone})
          <input name="from" placeholder="14:00, 2h or yesterday" required autocomplete="off" />
        </label>
        <label>
          Stream (optional)
          <input name="stream" autocomplete="off" />
        </label>
      </ChangeForm>
      <div role="status">
        {shown && (
          <div class="result" ref={reveal}>
            <b>{shown.say}</b>
            <p>From {shown.from.replace(/T([\d:]+)[.\d]*Z?/, ' $1 UTC')}</p>
            {shown.warnings.map((warning) => (
              <p key={warning} class="dim">
                {warning}
              </p>
            ))}
            {shown.outcome === 'dry-run' && (
              <Confirm
                label="Rewind…"
                question="A connected client is disconnected, and receives the messages when it reconnects."
                verb="Rewind client"
                // The absolute start of the preview, so that "2h" does not drift.
                act={() => send({ from: shown.from, stream: shown.stream, dryRun: false })}
              />
            )}
          </div>
        )}
      </div>
    </div>
  );
}
