import type { ComponentChildren, JSX, TargetedSubmitEvent } from 'preact';
import { useResult } from './use-action-result.js';

interface ChangeFormProps {
  /** The button label. */
  readonly verb: string;
  /**
   * Resolves to a result message, or throws an error for display. If it resolves to undefined, nothing has changed yet,
   * and the fields keep their values.
   */
  readonly act: (form: FormData) => Promise<string | undefined>;
  readonly children: ComponentChildren;
}

/** An inline form that submits a change, and resets its fields on success. */
export function ChangeForm({ verb, act, children }: ChangeFormProps): JSX.Element {
  const [result, setResult] = useResult<{ readonly text: string; readonly isError: boolean }>();
  const submit = async (event: TargetedSubmitEvent<HTMLFormElement>): Promise<void> => {
    event.preventDefault();
    const form = event.currentTarget;
    try {
      const text = await act(new FormData(form));
      setResult(text === undefined ? undefined : { text, isError: false });
      if (text !== undefined) form.reset();
    } catch (error) {
      setResult({ text: (error as Error).message /* act() rejects with errors */, isError: true });
    }
  };
  return (
    <form class="change" onSubmit={submit}>
      <div class="row">
        {children}
        <button type="submit">{verb}</button>
      </div>
      <p class={result?.isError ? 'lost-t' : ''} role="status">
        {result?.text}
      </p>
    </form>
  );
}

/** Returns the trimmed value of a form field, or undefined if it is empty. */
export const fieldValue = (form: FormData, name: string): string | undefined =>
  String(form.get(name) ?? '').trim() || undefined;
