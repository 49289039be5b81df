import type { ComponentChildren, ComponentProps, JSX } from 'preact';
import { useRef } from 'preact/hooks';
import { useResult } from './use-action-result.js';
import { useSubmit } from './use-submit.js';

interface ChangeFormProps {
  /** The button label. */
  readonly verb: string;
  /**
   * Resolves to a result message, or throws an error for display. If it resolves to undefined, nothing has changed yet,
   * and the fields keep their values.
   */
  readonly act: (form: FormData) => Promise<string | undefined>;
  /** Whether a submit never changes anything, because the preview has its own confirmation. */
  readonly onlyPreviews?: boolean;
  readonly children: ComponentChildren;
}

/** An inline form that submits a change, and resets its fields on success. */
export function ChangeForm({ verb, act, onlyPreviews, children }: ChangeFormProps): JSX.Element {
  const [result, setResult] = useResult<{ readonly text: string; readonly isError: boolean }>();
  const status = useRef<HTMLParagraphElement>(null);
  const submit = useSubmit(async (form) => {
    setResult(undefined);
    try {
      const text = await act(new FormData(form));
      setResult(text === undefined ? undefined : { text, isError: false });
      if (text !== undefined) form.reset();
      // The next submit confirms the preview, so the focus leaves the fields: a second Enter must not skip it.
      else if (!onlyPreviews) status.current?.focus();
    } catch (error) {
      setResult({ text: (error as Error).message /* act() rejects with errors */, isError: true });
    }
  });
  return (
    <form class="change" onSubmit={submit}>
      <div class="row">
        {children}
        <button type="submit">{verb}</button>
      </div>
      <p class={result?.isError ? 'lost-t' : ''} role="status" tabIndex={-1} ref={status}>
        {result?.text}
      </p>
    </form>
  );
}

/** An input with its label. */
export const Input = ({ label, ...input }: { label: string } & ComponentProps<'input'>): JSX.Element => (
  <label>
    {label}
    <input {...input} />
  </label>
);

/** The field `time`: a date and time in the browser's time zone. */
export const TimeInput = (input: { defaultValue?: string; required?: boolean }): JSX.Element => (
  <Input
    label={`Time (${Intl.DateTimeFormat().resolvedOptions().timeZone})`}
    name="time"
    type="datetime-local"
    step={1}
    max="9999-12-31T23:59"
    {...input}
  />
);

interface SelectProps {
  readonly label: string;
  readonly name: string;
  /** The value and the text of each option. */
  readonly choices: readonly (readonly [string | number, string])[];
  readonly value?: string;
  readonly onPick?: (value: string) => void;
}

export const Select = ({ label, name, choices, value, onPick }: SelectProps): JSX.Element => (
  <label>
    {label}
    <select name={name} value={value} onChange={({ currentTarget }) => onPick?.(currentTarget.value)}>
      {choices.map(([choice, text]) => (
        <option key={choice} value={choice}>
          {text}
        </option>
      ))}
    </select>
  </label>
);

/** Returns a topic or a client id, in which every space counts, or undefined if the field is empty. */
export const exactValue = (form: FormData, name: string): string | undefined =>
  String(form.get(name) ?? '') || undefined;

/** Returns the trimmed value of a form field, or undefined if it is empty. */
export const fieldValue = (form: FormData, name: string): string | undefined =>
  String(form.get(name) ?? '').trim() || undefined;
