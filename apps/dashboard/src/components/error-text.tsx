import type { JSX } from 'preact';

export const ErrorText = ({ error }: { error: Error | undefined }): JSX.Element | null =>
  error ? <p class="lost-t error">{error.message}</p> : null;
