import type { JSX, TargetedSubmitEvent } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { useResult } from './use-result.js';

interface ConfirmProps {
  /** What the button says that opens the question; it ends in "…". */
  readonly label: string;
  /** What will happen, in numbers. */
  readonly question: string;
  /** The verb again: "Disconnect it". */
  readonly verb: string;
  /** Says what came of it, or throws an error with a sentence for people. */
  readonly act: (form: FormData) => Promise<string>;
  /** Stands below the question. Its fields are given to `act`. */
  readonly more?: JSX.Element;
  readonly isGrave?: boolean;
  /** Without a frame, for the rows of a table. */
  readonly isPlain?: boolean;
}

/** A button that asks first. The question stands where the button was; a field or "Cancel" has the focus. */
export function Confirm({
  label,
  question,
  more,
  verb,
  act,
  isGrave = false,
  isPlain = false,
}: ConfirmProps): JSX.Element {
  const [state, setState] = useState<'closed' | 'asked' | 'busy'>('closed');
  const [said, say] = useResult<{ text: string; isError: boolean }>();
  const cancel = useRef<HTMLButtonElement>(null);
  useEffect(() => {
    if (state === 'asked')
      (cancel.current?.form?.querySelector<HTMLElement>('input, select') ?? cancel.current)?.focus();
  }, [state]);
  const run = async (event: TargetedSubmitEvent<HTMLFormElement>): Promise<void> => {
    event.preventDefault();
    const form = new FormData(event.currentTarget);
    setState('busy');
    say(await act(form).then(sentence, (error: Error) => ({ text: error.message, isError: true })));
    setState('closed');
  };
  if (state === 'closed') {
    return (
      <>
        <button type="button" class={isPlain ? 'plain' : ''} onClick={() => setState('asked')}>
          {label}
        </button>
        {said && (
          <p class={`said${said.isError ? ' lost-t' : ''}`} role="status">
            {said.text}
          </p>
        )}
      </>
    );
  }
  const leave = (event: KeyboardEvent): void => {
    if (event.key !== 'Escape') return;
    event.stopPropagation();
    setState('closed');
  };
  return (
    <form class="sure" aria-label="Confirm" onKeyDown={leave} onSubmit={run}>
      <p>{question}</p>
      {more}
      <div class="row">
        <button type="submit" class={isGrave ? 'grave' : 'main'} disabled={state === 'busy'}>
          {verb}
        </button>
        <button type="button" ref={cancel} onClick={() => setState('closed')}>
          Cancel
        </button>
      </div>
    </form>
  );
}

const sentence = (text: string): { text: string; isError: boolean } => ({ text, isError: false });
