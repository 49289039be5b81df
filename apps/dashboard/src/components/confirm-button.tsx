import type { JSX, TargetedSubmitEvent } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { useResult } from './use-action-result.js';

interface ConfirmProps {
  /** The label of the button that opens the confirmation. It ends in "…". */
  readonly label: string;
  /** A description of the consequences. */
  readonly question: string;
  /** The label of the confirm button, such as "Disconnect client". */
  readonly verb: string;
  /** Resolves to a result message, or throws an error for display. */
  readonly act: (form: FormData) => Promise<string>;
  /** Content below the description. Its form fields are passed to `act`. */
  readonly more?: JSX.Element;
  readonly isDestructive?: boolean;
  /** Renders a borderless button, for table rows. */
  readonly isPlain?: boolean;
}

/**
 * A button with an inline confirmation. The first field receives the focus. If there is no field, "Cancel" receives it.
 */
export function Confirm({
  label,
  question,
  more,
  verb,
  act,
  isDestructive = false,
  isPlain = false,
}: ConfirmProps): JSX.Element {
  const [state, setState] = useState<'closed' | 'open' | 'busy'>('closed');
  const [result, setResult] = useResult<{ text: string; isError: boolean }>();
  const cancel = useRef<HTMLButtonElement>(null);
  useEffect(() => {
    if (state === 'open')
      (cancel.current?.form?.querySelector<HTMLElement>('input, select') ?? cancel.current)?.focus();
  }, [state]);
  const run = async (event: TargetedSubmitEvent<HTMLFormElement>): Promise<void> => {
    event.preventDefault();
    const form = new FormData(event.currentTarget);
    setState('busy');
    setResult(await act(form).then(sentence, (error: Error) => ({ text: error.message, isError: true })));
    setState('closed');
  };
  if (state === 'closed') {
    return (
      <>
        <button type="button" class={isPlain ? 'plain' : ''} onClick={() => setState('open')}>
          {label}
        </button>
        {result && (
          <p class={`said${result.isError ? ' lost-t' : ''}`} role="status">
            {result.text}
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
        <button type="submit" class={isDestructive ? 'grave' : 'main'} disabled={state === 'busy'}>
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
