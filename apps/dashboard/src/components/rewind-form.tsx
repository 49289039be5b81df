import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { dryRun, post } from '../data/api-client.js';
import type { Rewind } from '../data/api-types.js';
import { Confirm } from './confirm-button.js';
import { ChangeForm, fieldValue, Input } from './submit-form.js';

const PATH = '/sessions/{clientId}/rewind';

const reveal = (element: HTMLElement | null): void => void element?.scrollIntoView({ block: 'nearest' });

/** Previews a rewind, and runs it after a confirmation. Editing the form discards the preview. */
export function RewindForm({ id }: { id: string }): JSX.Element {
  const [shown, setShown] = useState<Rewind & { readonly stream: string | undefined; readonly dryRun?: true }>();
  const { timeZone } = Intl.DateTimeFormat().resolvedOptions();
  const preview = async (form: FormData): Promise<string> => {
    setShown(undefined);
    const from = fieldValue(form, 'from') ?? '';
    const stream = fieldValue(form, 'stream');
    setShown({ ...(await dryRun<Rewind>('POST', PATH, { clientId: id, timeZone, from, stream })), stream });
    return '';
  };
  const rewind = async (from: string, stream: string | undefined): Promise<string> => {
    const result = await post<Rewind>(PATH, { clientId: id, timeZone, from, stream });
    setShown({ ...result, stream });
    return ''; // the result replaces the preview
  };
  return (
    <div class="after" onInput={() => setShown(undefined)}>
      <ChangeForm verb="Preview" act={preview} keepsValues>
        <Input
          label={`From (${timeZone})`}
          name="from"
          placeholder="14:00, 2h or yesterday"
          required
          autocomplete="off"
        />
        <Input label="Stream (optional)" name="stream" autocomplete="off" />
      </ChangeForm>
      <div role="status">
        {shown && (
          <div class="result" ref={reveal}>
            <b>{shown.message}</b>
            <p>From {shown.from.replace(/T([\d:]+)[.\d]*Z?/, ' $1 UTC')}</p>
            {shown.warnings.map((warning) => (
              <p key={warning} class="dim">
                {warning}
              </p>
            ))}
            {shown.dryRun && (shown.messageCount > 0 || !shown.messageCountIsExact) && (
              <Confirm
                label="Rewind…"
                question="A connected client is disconnected, and receives the messages when it reconnects."
                verb="Rewind client"
                // The absolute start of the preview, so that "2h" does not drift.
                act={() => rewind(shown.from, shown.stream)}
              />
            )}
          </div>
        )}
      </div>
    </div>
  );
}
