import type { JSX } from 'preact';

interface SegmentedControlProps<Value extends string> {
  readonly label: string;
  readonly choices: readonly (readonly [Value, string])[];
  readonly chosen: Value;
  readonly onPick: (value: Value) => void;
}

/** A segmented control for choosing one of a few values. */
export function SegmentedControl<Value extends string>({
  label,
  choices,
  chosen,
  onPick,
}: SegmentedControlProps<Value>): JSX.Element {
  return (
    <fieldset class="pick">
      <legend class="unseen">{label}</legend>
      {choices.map(([value, text]) => (
        <button type="button" key={value} aria-pressed={value === chosen} onClick={() => onPick(value)}>
          {text}
        </button>
      ))}
    </fieldset>
  );
}
