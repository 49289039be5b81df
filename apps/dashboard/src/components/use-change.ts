// The steps of every change: the server's preview, a confirmation, and then the result or the refusal.
import type { JSX } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import { RequestError } from '../data/api-client.js';
import type { Preview } from '../data/api-types.js';
import { beginAction, showResult } from './action-notice.js';
import { useResult } from './use-action-result.js';

export interface Change<Shown extends Preview = Preview> {
  /** Asks the server for the consequences. The change cannot be confirmed until they are shown. */
  readonly preview?: (form: FormData) => Promise<Shown>;
  /** Resolves to a result message, or throws an error for display. */
  act(form: FormData, preview: Shown | undefined): Promise<string>;
  /** Renders what the operation adds to its preview. Its form fields are passed to `act`. */
  details?(preview: Shown): JSX.Element | null;
}

export type Step<Shown extends Preview> =
  | { readonly is: 'previewing' }
  /** `change` is kept, because the page keeps polling, and the user confirms the revision that was previewed. */
  | { readonly is: 'previewed'; readonly preview: Shown; readonly change: Change<Shown> }
  | { readonly is: 'refused'; readonly error: Error }
  | { readonly is: 'done'; readonly message: string };

export function useChange<Shown extends Preview>(onDone: (message: string, form: HTMLFormElement) => void) {
  const [step, setStep] = useResult<Step<Shown>>();
  const pending = useRef<{ readonly isPreview: boolean }>(undefined);
  const isGone = useRef(false);
  useEffect(
    () => () => {
      isGone.current = true;
    },
    [],
  );

  async function preview(form: HTMLFormElement, change: Change<Shown>, ask: (form: FormData) => Promise<Shown>) {
    const own = { isPreview: true };
    pending.current = own;
    setStep({ is: 'previewing' });
    const next = await fieldsOf(form)
      .then(ask)
      .then(
        (shown): Step<Shown> => ({ is: 'previewed', preview: shown, change }),
        (error: Error): Step<Shown> => ({ is: 'refused', error }),
      );
    if (pending.current !== own) return;
    pending.current = undefined;
    setStep(next);
  }

  async function act(form: HTMLFormElement, change: Change<Shown>, shown?: Shown): Promise<void> {
    pending.current = { isPreview: false };
    const result = fieldsOf(form).then((fields) => change.act(fields, shown));
    const next = await result.then(
      (message): Step<Shown> => ({ is: 'done', message }),
      (error: Error): Step<Shown> => ({ is: 'refused', error }),
    );
    pending.current = undefined;
    if (isGone.current) return showResult(result);
    setStep(next);
    if (next.is === 'done') onDone(next.message, form);
  }

  return {
    step,
    /** Takes the next step, unless a request is pending. */
    async advance(form: HTMLFormElement, change: Change<Shown>): Promise<void> {
      if (pending.current) return;
      if (step?.is === 'previewed') return act(form, step.change, step.preview);
      beginAction();
      return change.preview ? preview(form, change, change.preview) : act(form, change);
    },
    /** A preview is valid only for the fields with which it was requested. */
    discardPreview(): void {
      if (pending.current?.isPreview) pending.current = undefined;
      else if (step?.is !== 'previewed') return;
      setStep(undefined);
    },
  };
}

/** The browser accepts spaces in a required field, but they are trimmed before they are sent. */
async function fieldsOf(form: HTMLFormElement): Promise<FormData> {
  for (const { type, value, labels } of form.querySelectorAll<HTMLInputElement>('input[required]'))
    if (type === 'text' && value.trim() === '')
      throw new RequestError({
        status: 400,
        detail: `The field “${labels?.[0]?.textContent}” has only spaces. Enter a value.`,
      });
  return new FormData(form);
}
