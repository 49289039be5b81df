import type { JSX, TargetedSubmitEvent } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import type { Preview } from '../data/api-types.js';
import { clearNotice, showResult } from './action-notice.js';
import { ErrorText, Warnings } from './error-text.js';

interface ConfirmProps {
  /** The label of the button that opens the confirmation. It ends in "…". */
  readonly label: string;
  /** A description of the consequences. */
  readonly question?: string;
  /** Asks the server for the consequences. The change cannot be confirmed until they are shown. */
  readonly preview?: () => Promise<Preview>;
  /** The label of the confirm button, such as "Disconnect client". */
  readonly verb: string;
  /** Resolves to a result message, or throws an error for display. */
  readonly act: (form: FormData, preview: Preview | undefined) => Promise<string>;
  /** Content below the description. Its form fields are passed to `act`. */
  readonly more?: JSX.Element;
  /** Renders the fields that the operation adds to its preview. */
  details?(preview: Preview): JSX.Element | null;
  readonly isDestructive?: boolean;
  /** Renders a borderless button, for table rows. */
  readonly isPlain?: boolean;
}

export const deletesData = ({ wouldDelete, incomplete }: Preview): boolean =>
  incomplete === true || Object.keys(wouldDelete).length > 0;

/** A button with an inline confirmation. */
export function Confirm(props: ConfirmProps): JSX.Element {
  const [isOpen, setOpen] = useState(false);
  const confirm = (action: Promise<string>): Promise<void> => showResult(action).then(() => setOpen(false));
  const open = (): void => {
    clearNotice();
    setOpen(true);
  };
  if (isOpen) return <Confirmation of={props} onConfirm={confirm} onCancel={() => setOpen(false)} />;
  return (
    <button type="button" class={props.isPlain ? 'plain' : ''} onClick={open}>
      {props.label}
    </button>
  );
}

interface ConfirmationProps {
  readonly of: ConfirmProps;
  readonly onConfirm: (action: Promise<string>) => Promise<void>;
  readonly onCancel: () => void;
}

/** The first field receives the focus. If there is no field, "Cancel" receives it. */
function Confirmation({ of, onConfirm, onCancel }: ConfirmationProps): JSX.Element {
  // The page keeps polling. The user confirms what it showed when the confirmation opened, such as a revision.
  const [{ question, verb, act }] = useState(of);
  const { more, isDestructive } = of;
  const [isBusy, setBusy] = useState(false);
  const [preview, setPreview] = useState<Preview>();
  const [error, setError] = useState<Error>();
  const cancel = useRef<HTMLButtonElement>(null);
  useEffect(() => {
    (cancel.current?.form?.querySelector<HTMLElement>('input, select') ?? cancel.current)?.focus();
    of.preview?.().then(setPreview, setError);
  }, []);
  const submit = (event: TargetedSubmitEvent<HTMLFormElement>): void => {
    event.preventDefault();
    setBusy(true);
    void onConfirm(act(new FormData(event.currentTarget), preview));
  };
  const leave = (event: KeyboardEvent): void => {
    if (event.key !== 'Escape') return;
    event.stopPropagation();
    onCancel();
  };
  const isDangerous = isDestructive || (preview !== undefined && deletesData(preview));
  const isPending = of.preview !== undefined && preview === undefined;
  return (
    <form class="sure" aria-label="Confirm" onKeyDown={leave} onSubmit={submit}>
      <div aria-live="polite">
        {isPending && !error && <p class="dim">Checking the consequences …</p>}
        <ErrorText error={error} />
        <p>
          {preview?.message} {question}
        </p>
        <Warnings warnings={preview?.warnings} />
        {preview && of.details?.(preview)}
      </div>
      {more}
      <div class="row">
        <button type="submit" class={isDangerous ? 'danger' : 'main'} disabled={isBusy || isPending}>
          {verb}
        </button>
        <button type="button" ref={cancel} onClick={onCancel}>
          Cancel
        </button>
      </div>
    </form>
  );
}
