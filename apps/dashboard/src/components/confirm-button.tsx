// A confirmation is a dialog outside the page, because a refresh can remove the row that has its button.
import { signal } from '@preact/signals';
import type { JSX, TargetedSubmitEvent } from 'preact';
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { Preview } from '../data/api-types.js';
import { beginAction, showResult } from './action-notice.js';
import { ChangeStep, deletesData } from './change-step.js';
import { type Change, useChange } from './use-change.js';

interface ConfirmProps<Shown extends Preview = Preview> extends Change<Shown> {
  /** The label of the button that opens the confirmation. It ends in "…". */
  readonly label: string;
  /** A description of the change. */
  readonly question?: string;
  /** The label of the confirm button, such as "Disconnect client". */
  readonly verb: string;
  /** The form fields that the preview depends on. Without them, it is requested at once. */
  readonly fields?: JSX.Element;
  readonly isDestructive?: boolean;
  /** Renders a borderless button, for table rows. */
  readonly isPlain?: boolean;
}

/** The open confirmation, with the latest properties of its button. */
const opened = signal<{ readonly owner: object; readonly props: ConfirmProps } | undefined>();

function close(): void {
  opened.value = undefined;
}
addEventListener('hashchange', close);

/** A button that opens a confirmation. */
export function Confirm<Shown extends Preview = Preview>(props: ConfirmProps<Shown>): JSX.Element {
  const owner = useRef<HTMLButtonElement>(null);
  useEffect(() => {
    if (opened.peek()?.owner === owner) opened.value = { owner, props };
  });
  const open = (): void => {
    beginAction();
    owner.current?.focus(); // the dialog returns the focus to it, and Safari does not focus a button on a click
    opened.value = { owner, props };
  };
  return (
    <button type="button" class={props.isPlain ? 'plain' : ''} aria-haspopup="dialog" ref={owner} onClick={open}>
      {props.label}
    </button>
  );
}

export function ConfirmationDialog(): JSX.Element | null {
  useEffect(() => close, []);
  return opened.value ? <Confirmation latest={opened.value.props} /> : null;
}

/** The first field receives the focus. If there is no field, "Cancel" receives it. */
function Confirmation({ latest }: { readonly latest: ConfirmProps }): JSX.Element {
  const dialog = useRef<HTMLDialogElement>(null);
  const cancel = useRef<HTMLButtonElement>(null);
  const leave = (): void => {
    dialog.current?.close();
    close();
  };
  const { step, advance, discardPreview } = useChange((message) => {
    leave();
    void showResult(Promise.resolve(message));
  });
  // The user changes what the page showed when the dialog opened. After a refusal, the dialog follows the page until
  // the next attempt, which then has the current revision.
  const [held, setHeld] = useState<ConfirmProps | undefined>(latest);
  useLayoutEffect(() => {
    if (step?.is === 'refused') setHeld(undefined);
  }, [step]);
  const of = held ?? latest;
  useLayoutEffect(() => {
    dialog.current?.showModal();
    const form = cancel.current?.form;
    (form?.querySelector<HTMLElement>('input, select, textarea') ?? cancel.current)?.focus();
    if (form && of.preview && !of.fields) void advance(form, of);
  }, []);
  const submit = (event: TargetedSubmitEvent<HTMLFormElement>): void => {
    event.preventDefault();
    setHeld(of);
    void advance(event.currentTarget, of);
  };
  const isPreviewing = step?.is === 'previewing';
  const confirms = !of.preview || step?.is === 'previewed' || (!of.fields && isPreviewing);
  const isDangerous = confirms && (of.isDestructive || (step?.is === 'previewed' && deletesData(step.preview)));
  const title = of.label.replace(/…$/, '');
  return (
    <dialog class="confirmation" ref={dialog} aria-label={title} onClose={close}>
      <form class="sure" aria-label="Confirm" onSubmit={submit}>
        <h2>{title}</h2>
        {of.question && <p>{of.question}</p>}
        {of.fields && (
          <div class="fields" onInput={discardPreview}>
            {of.fields}
          </div>
        )}
        <ChangeStep step={step} takesFocus={of.fields !== undefined || document.activeElement !== cancel.current} />
        <div class="row">
          <button type="submit" class={isDangerous ? 'danger' : 'main'} aria-disabled={isPreviewing}>
            {confirms ? of.verb : 'Preview'}
          </button>
          <button type="button" ref={cancel} onClick={leave}>
            Cancel
          </button>
        </div>
      </form>
    </dialog>
  );
}
