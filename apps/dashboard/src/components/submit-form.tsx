import type { ComponentChildren, ComponentProps, JSX, TargetedSubmitEvent } from 'preact';
import type { Preview } from '../data/api-types.js';
import { ChangeStep, deletesData } from './change-step.js';
import { type Change, useChange } from './use-change.js';

interface ChangeFormProps<Shown extends Preview> extends Change<Shown> {
  /** The label of the button that makes the change. */
  readonly verb: string;
  /** The label of the button that requests the preview. It ends in "…". */
  readonly label?: string;
  /** Whether the fields keep their values after a success. They always do after a refusal. */
  readonly keepsValues?: boolean;
  readonly children: ComponentChildren;
}

/** An inline form that submits a change. */
export function ChangeForm<Shown extends Preview = Preview>(props: ChangeFormProps<Shown>): JSX.Element {
  const { verb, label = verb, keepsValues, children } = props;
  const { step, advance, discardPreview } = useChange<Shown>((_, form) => keepsValues || form.reset());
  const submit = (event: TargetedSubmitEvent<HTMLFormElement>): void => {
    event.preventDefault();
    void advance(event.currentTarget, props);
  };
  const isPreviewed = step?.is === 'previewed';
  return (
    <form class="change" onSubmit={submit} onKeyDown={({ key }) => key === 'Escape' && discardPreview()}>
      <div class="row" onInput={discardPreview}>
        {children}
        {/* Enter in a field presses the first submit button, unless it is disabled. So it cannot confirm. */}
        <button type="submit" disabled={isPreviewed}>
          {label}
        </button>
      </div>
      <ChangeStep step={step} takesFocus />
      {isPreviewed && (
        <div class="row">
          <button type="submit" class={deletesData(step.preview) ? 'danger' : 'main'}>
            {verb}
          </button>
          <button type="button" onClick={discardPreview}>
            Cancel
          </button>
        </div>
      )}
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
