import type { JSX } from 'preact';
import { useEffect, useLayoutEffect, useRef } from 'preact/hooks';
import { outage, startLive } from '../data/live-stream.js';
import { login } from '../data/login-state.js';
import { startOverview } from '../data/overview.js';
import { type Page, route } from '../data/router.js';
import { Access } from '../pages/access.js';
import { Clients } from '../pages/clients.js';
import { Events } from '../pages/events.js';
import { LoginPage } from '../pages/login.js';
import { Nodes } from '../pages/nodes.js';
import { Overview } from '../pages/overview.js';
import { SilentTopics } from '../pages/silent-topics.js';
import { Streams } from '../pages/streams.js';
import { Topics } from '../pages/topics.js';
import { Traces } from '../pages/traces.js';
import { Troubleshoot } from '../pages/troubleshoot.js';
import { Header } from './header.js';
import { KeysDialog, watchKeys } from './keyboard-shortcuts.js';
import { LogoSymbol } from './logo.js';
import { Sidebar } from './sidebar.js';

const VIEWS: Readonly<Record<Page, () => JSX.Element>> = {
  overview: Overview,
  topics: Topics,
  clients: Clients,
  streams: Streams,
  events: Events,
  watch: SilentTopics,
  why: Troubleshoot,
  traces: Traces,
  access: Access,
  nodes: Nodes,
};

export const TITLES: Readonly<Record<Page, string>> = {
  overview: 'Overview',
  topics: 'Topics',
  clients: 'Clients',
  streams: 'Streams',
  events: 'Events',
  watch: 'Silent topics',
  why: 'Troubleshoot',
  traces: 'Traces',
  access: 'Access',
  nodes: 'Nodes',
};

export function App(): JSX.Element | null {
  if (login.value === undefined) return null;
  return login.value ? <Console /> : <LoginPage />;
}

/** The layout for a logged-in user. */
function Console(): JSX.Element {
  const { page, query } = route.value;
  const View = VIEWS[page];
  const main = useRef<HTMLElement>(null);
  useEffect(() => {
    const ended = startLive();
    const overviewEnded = startOverview();
    return () => {
      ended();
      overviewEnded();
    };
  }, []);
  // Register before the first paint, so that no key press is lost.
  useLayoutEffect(watchKeys, []);
  useEffect(() => {
    document.title = `${query.get('name') ?? query.get('id') ?? TITLES[page]} – RobustMQ`;
  }, [page, query]);
  useLayoutEffect(() => main.current?.focus({ preventScroll: true }), [page]);
  return (
    <div class={`console${outage.value ? ' old' : ''}`}>
      <LogoSymbol />
      <button type="button" class="skip" onClick={() => main.current?.focus()}>
        Skip to content
      </button>
      <Sidebar page={page} />
      <Header page={page} />
      <main id="main" tabIndex={-1} ref={main}>
        <View />
      </main>
      <KeysDialog />
    </div>
  );
}
