import type { ComponentChildren, JSX, TargetedSubmitEvent } from 'preact';
import { useResult } from './use-result.js';

interface ChangeFormProps {
  /** What the button says. */
  readonly verb: string;
  /**
   * Says what came of it, or throws an error with a sentence for people. Undefined: nothing was changed yet, and the
   * fields stay.
   */
  readonly act: (form: FormData) => Promise<string | undefined>;
  readonly children: ComponentChildren;
}

/** A line of fields with a button, which are empty again when the server has done it. */
export function ChangeForm({ verb, act, children }: ChangeFormProps): JSX.Element {
  const [said, say] = useResult<{ readonly text: string; readonly isError: boolean }>();
  const submit = async (event: TargetedSubmitEvent<HTMLFormElement>): Promise<void> => {
    event.preventDefault();
    const form = event.currentTarget;
    try {
      const text = await act(new FormData(form));
      say(text === undefined ? undefined : { text, isError: false });
      if (text !== undefined) form.reset();
    } catch (error) {
      say({ text: (error as Error).message /* act() rejects with errors */, isError: true });
    }
  };
  return (
    <form class="change" onSubmit={submit}>
      <div class="row">
        {children}
        <button type="submit">{verb}</button>
      </div>
      <p class={said?.isError ? 'lost-t' : ''} role="status">
        {said?.text}
      </p>
    </form>
  );
}

/** What somebody typed into a field, without the blanks around it; undefined for nothing. */
export const typed = (form: FormData, name: string): string | undefined =>
  String(form.get(name) ?? '').trim() || undefined;
