import type { JSX } from 'preact';
import { asWarning } from '../format.js';

export const ErrorText = ({ error }: { error: Error | undefined }): JSX.Element | null =>
  error ? <p class="lost-t error">{error.message}</p> : null;

export const Warnings = ({ warnings = [] }: { warnings: readonly string[] | undefined }): JSX.Element => (
  <>
    {warnings.map((warning) => (
      <p key={warning} class="wait-t error">
        {asWarning(warning)}
      </p>
    ))}
  </>
);
