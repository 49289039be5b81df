import type { JSX } from 'preact';

interface PicksProps<Value extends string> {
  readonly label: string;
  readonly choices: readonly (readonly [Value, string])[];
  readonly chosen: Value;
  readonly onPick: (value: Value) => void;
}

/** A segmented control for choosing one of a few values. */
export function Picks<Value extends string>({ label, choices, chosen, onPick }: PicksProps<Value>): JSX.Element {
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
