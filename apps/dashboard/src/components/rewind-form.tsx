import type { JSX, TargetedSubmitEvent } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { post } from '../data/api-client.js';
import type { Rewind, RewindRequest } from '../data/api-types.js';
import { clockTime, plural } from '../format.js';
import { nowMs } from './current-time.js';
import { fieldValue } from './submit-form.js';

type Step =
  | { readonly kind: 'input' | 'busy' }
  | { readonly kind: 'failed'; readonly message: string }
  | { readonly kind: 'answered'; readonly request: RewindRequest; readonly result: Rewind };

/** Previews a rewind, and runs it after a confirmation. Editing the form discards the preview. */
export function RewindForm({ id }: { id: string }): JSX.Element {
  const [step, setStep] = useState<Step>({ kind: 'input' });
  const [isOffset, setIsOffset] = useState(false);
  const input = useRef<HTMLInputElement>(null);
  const { timeZone } = Intl.DateTimeFormat().resolvedOptions();
  const send = async (request: RewindRequest): Promise<void> => {
    setStep({ kind: 'busy' });
    input.current?.focus(); // the pressed button may disappear
    await post<Rewind>('/client/rewind', request).then(
      // The confirmation sends the absolute start, so that "2h" means the same time as in the preview.
      (result) => setStep({ kind: 'answered', request: { ...request, from: result.from }, result }),
      ({ message }: Error) => setStep({ kind: 'failed', message }),
    );
  };
  const isBusy = step.kind === 'busy';
  const preview = (event: TargetedSubmitEvent<HTMLFormElement>): void => {
    event.preventDefault();
    const form = new FormData(event.currentTarget);
    const [from = '', stream] = [fieldValue(form, 'from'), fieldValue(form, 'stream')];
    if (!isBusy) void send({ id, from, timeZone, stream, dryRun: true });
  };
  const reset = (): void => {
    setStep({ kind: 'input' });
    setIsOffset(/^\s*offset/i.test(input.current?.value ?? ''));
  };
  return (
    <>
      <form class="change" onSubmit={preview} onInput={reset}>
        <div class="row">
          <label>
            From ({timeZone})
            <input
              name="from"
              ref={input}
              placeholder="14:00, 2h or yesterday"
              required
              readOnly={isBusy}
              autocomplete="off"
            />
          </label>
          {isOffset && (
            <label>
              Stream (optional)
              <input name="stream" readOnly={isBusy} autocomplete="off" />
            </label>
          )}
          <button type="submit" disabled={isBusy}>
            Preview
          </button>
        </div>
      </form>
      <div role="status">
        {step.kind === 'failed' && <p class="said lost-t">{step.message}</p>}
        {step.kind === 'answered' && (
          <Result result={step.result} confirm={() => void send({ ...step.request, dryRun: false })} cancel={reset} />
        )}
      </div>
    </>
  );
}

function Result({ result, confirm, cancel }: { result: Rewind; confirm: () => void; cancel: () => void }): JSX.Element {
  const { say, outcome, from, messages, isCountComplete, subscriptions, warnings } = result;
  const canRewind = outcome === 'dry-run' && (messages > 0 || !isCountComplete);
  const box = useRef<HTMLDivElement>(null);
  useEffect(() => void box.current?.scrollIntoView({ block: 'nearest' }), []);
  return (
    <div class="sure" ref={box}>
      <div>
        <p>
          <b>{say}</b>
        </p>
        <p>From {from.replace(/T([\d:]+)[.\d]*Z?/, ' $1 UTC')}</p>
        {subscriptions.map(
          ({ filter, messages: count, firstMessageMs: ms }) =>
            ms !== undefined && (
              <p key={filter}>
                <code>
                  <bdi>{filter}</bdi>
                </code>
                : {plural(count, 'message')}, the first at {clockTime(ms, nowMs.value)}
              </p>
            ),
        )}
      </div>
      {warnings.map((one) => (
        <p key={one.say} class="dim">
          {one.say}
        </p>
      ))}
      {canRewind && <p>A connected client is disconnected, and receives the messages when it reconnects.</p>}
      {canRewind && (
        <div class="row">
          <button type="button" class="main" onClick={confirm}>
            Rewind client
          </button>
          <button type="button" onClick={cancel}>
            Cancel
          </button>
        </div>
      )}
    </div>
  );
}
