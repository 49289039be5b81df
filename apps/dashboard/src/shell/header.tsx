import type { JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { showResult } from '../components/action-notice.js';
import { SegmentedControl } from '../components/segmented-control.js';
import { login, logOut } from '../data/login-state.js';
import type { Page } from '../data/router.js';
import { openKeys } from './keyboard-shortcuts.js';
import { LiveIndicator } from './live-indicator.js';
import { Brand } from './logo.js';
import { Search } from './search.js';
import { setTheme, THEMES, theme } from './theme.js';

export function Header({ page }: { page: Page }): JSX.Element {
  return (
    <header class="head">
      <Brand isSmall />
      <Search page={page} />
      <LiveIndicator />
      <Menu />
    </header>
  );
}

const PERMISSIONS = {
  view: 'You can view names and statistics. Payloads require the read role.',
  read: 'You can view names, statistics and payloads. Changes require the operate role.',
  operate: 'You can view payloads, publish messages and disconnect clients.',
  admin: 'You have full access.',
};

function Menu(): JSX.Element {
  const [isOpen, setOpen] = useState(false);
  const menu = useRef<HTMLDivElement>(null);
  useEffect(() => {
    const onOutsideClick = (event: Event): void => {
      if (menu.current && !event.composedPath().includes(menu.current)) setOpen(false);
    };
    document.addEventListener('click', onOutsideClick);
    return () => document.removeEventListener('click', onOutsideClick);
  }, []);
  const { username, role } = login.value ?? { username: '', role: 'view' };
  return (
    // biome-ignore lint/a11y/noStaticElementInteractions: Escape closes the menu from each of its controls
    <div class="menu" ref={menu} onKeyDown={(event) => event.key === 'Escape' && setOpen(false)}>
      <button type="button" class="opener" aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
        <bdi>{username}</bdi>
      </button>
      {isOpen && (
        <div>
          <p>
            {PERMISSIONS[role]} Your role is <b>{role}</b>.
          </p>
          <SegmentedControl label="Theme" choices={THEMES} chosen={theme.value} onPick={setTheme} />
          <button type="button" class="plain" onClick={openKeys}>
            Keyboard shortcuts <kbd>?</kbd>
          </button>
          <button type="button" class="plain" onClick={() => showResult(logOut().then(() => ''))}>
            Log out
          </button>
        </div>
      )}
    </div>
  );
}
