import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { overview } from '../data/overview.js';

/** Completes a command of the server. On a service, it finds the server and its secret only through their file. */
export function withServerFlags(command: string): string {
  const flags = overview.value?.respondingNodeCommandFlags;
  // Whatever follows an unquoted `--` is an argument.
  const end = /^[^'"]*?(?= -- )/.exec(command)?.[0].length ?? command.length;
  return flags ? `${command.slice(0, end)} ${flags}${command.slice(end)}` : command;
}

export const ServerCommand = ({ text }: { text: string }): JSX.Element => <Command text={withServerFlags(text)} />;

/** A command or setting with a copy button. */
export function Command({ text }: { text: string }): JSX.Element {
  return (
    <pre>
      <span>{text}</span>
      <CopyButton text={() => text} label="Copy" />
    </pre>
  );
}

export function CopyButton({ text, label }: { text: () => string; label: string }): JSX.Element {
  const [status, setStatus] = useState('');
  const copy = async (): Promise<void> => {
    setStatus((await copied(text())) ? 'Copied' : 'The browser blocked copying');
    setTimeout(() => setStatus(''), 1500);
  };
  return (
    <button type="button" class="plain" onClick={copy}>
      {status || label}
    </button>
  );
}

/** Copies text. The Clipboard API requires localhost or HTTPS, so other pages fall back to execCommand(). */
async function copied(text: string): Promise<boolean> {
  if (navigator.clipboard) {
    return navigator.clipboard.writeText(text).then(
      () => true,
      () => false,
    );
  }
  const field = document.body.appendChild(document.createElement('textarea'));
  field.value = text;
  field.select();
  const done = document.execCommand('copy');
  field.remove();
  return done;
}
