import type { JSX } from 'preact';
import { useLayoutEffect, useRef } from 'preact/hooks';
import type { Preview } from '../data/api-types.js';
import { ErrorText, Warnings } from './error-text.js';
import type { Step } from './use-change.js';

export const deletesData = ({ wouldDelete, incomplete }: Preview): boolean =>
  incomplete === true || Object.keys(wouldDelete).length > 0;

interface ChangeStepProps<Shown extends Preview> {
  readonly step: Step<Shown> | undefined;
  /** Whether a preview takes the focus. The next submit confirms it, so a second Enter must not skip it. */
  readonly takesFocus: boolean;
}

/** Shows the preview, the refusal or the result of a change. */
export function ChangeStep<Shown extends Preview>({ step, takesFocus }: ChangeStepProps<Shown>): JSX.Element {
  const box = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => {
    if (takesFocus && step?.is === 'previewed') box.current?.focus();
    if (step) box.current?.scrollIntoView({ block: 'nearest' });
  }, [step]);
  return (
    <div class="step" role="status" tabIndex={-1} ref={box}>
      {step?.is === 'previewing' && <p class="dim">Checking the consequences …</p>}
      {step?.is === 'refused' && <ErrorText error={step.error} />}
      {step?.is === 'done' && <p>{step.message}</p>}
      {step?.is === 'previewed' && (
        <>
          <p class={deletesData(step.preview) ? 'lost-t' : ''}>{step.preview.message}</p>
          <Warnings warnings={step.preview.warnings} />
          {step.change.details?.(step.preview)}
        </>
      )}
    </div>
  );
}
