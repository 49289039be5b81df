import { signal } from '@preact/signals';
import type { JSX } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import { navigate, type Page } from '../data/router.js';

const isOpen = signal(false);
export const openKeys = (): void => {
  isOpen.value = true;
};

const PAGE_KEYS: Readonly<Record<string, Page>> = {
  o: 'overview',
  t: 'topics',
  c: 'clients',
  r: 'streams',
  s: 'watch',
  w: 'why',
  a: 'access',
  n: 'nodes',
};

/** Registers the global shortcuts: "/" searches, "?" lists the shortcuts, and "g" plus a letter opens a page. */
export function watchKeys(): () => void {
  let key = '';
  const press = (event: KeyboardEvent): void => {
    if (event.ctrlKey || event.metaKey || event.altKey || isTyping(event.target)) return;
    if (document.querySelector('dialog.confirmation')) return;
    const before = key;
    key = event.key;
    // There is no timeout between the two keys, for accessibility.
    const page = before === 'g' ? PAGE_KEYS[key] : undefined;
    if (page) navigate(page);
    if (key === '?') openKeys();
    if (key !== '/') return;
    event.preventDefault();
    document.querySelector<HTMLInputElement>('#find')?.select();
  };
  document.addEventListener('keydown', press);
  return () => document.removeEventListener('keydown', press);
}

const isTyping = (target: EventTarget | null): boolean =>
  target instanceof HTMLElement && /^(INPUT|TEXTAREA|SELECT)$/.test(target.tagName);

const ROWS: readonly (readonly [readonly string[], string])[] = [
  [['/'], 'search'],
  [['↑', '↓'], 'move in the tree and in lists'],
  [['→', '←'], 'expand or collapse a branch'],
  [['Enter'], 'open the selected item'],
  [
    ['g', 'o', 't', 'c', 'r', 's', 'w', 'a', 'n'],
    'go to a page: g, then its initial (r for Streams, s for Watch, w for Troubleshoot)',
  ],
  [['Esc'], 'close or go back'],
];

export function KeysDialog(): JSX.Element {
  const dialog = useRef<HTMLDialogElement>(null);
  const isShown = isOpen.value;
  useEffect(() => {
    if (isShown) dialog.current?.showModal();
  }, [isShown]);
  const closed = (): void => {
    isOpen.value = false;
  };
  return (
    <dialog ref={dialog} aria-labelledby="keys-title" onClose={closed}>
      <h2 id="keys-title">Keyboard shortcuts</h2>
      <dl>
        {ROWS.map(([keys, description]) => (
          <div key={description}>
            <dt>
              {keys.map((key) => (
                <kbd key={key}>{key}</kbd>
              ))}
            </dt>
            <dd>{description}</dd>
          </div>
        ))}
      </dl>
      <form method="dialog">
        <button type="submit">Close</button>
      </form>
    </dialog>
  );
}
