import type { JSX } from 'preact';
import { useEffect, useLayoutEffect, useRef } from 'preact/hooks';
import { ActionNotice } from '../components/action-notice.js';
import { ConfirmationDialog } from '../components/confirm-button.js';
import { Problems } from '../components/problem-banner.js';
import { AttentionContext, usePolledAttention } from '../data/attention.js';
import { outage, startLive, subscribe } from '../data/live-stream.js';
import { login } from '../data/login-state.js';
import { startOverview } from '../data/overview.js';
import { type Page, route } from '../data/router.js';
import { Access } from '../pages/access.js';
import { Backups } from '../pages/backups.js';
import { Bridges } from '../pages/bridges.js';
import { Clients } from '../pages/clients.js';
import { Events } from '../pages/events.js';
import { LoginPage } from '../pages/login.js';
import { Losses } from '../pages/losses.js';
import { Nodes } from '../pages/nodes.js';
import { Overview } from '../pages/overview.js';
import { Queues } from '../pages/queues.js';
import { Quotas } from '../pages/quotas.js';
import { SilentTopics } from '../pages/silent-topics.js';
import { Streams } from '../pages/streams.js';
import { Topics } from '../pages/topics.js';
import { Traces } from '../pages/traces.js';
import { Troubleshoot } from '../pages/troubleshoot.js';
import { Header } from './header.js';
import { KeysDialog, watchKeys } from './keyboard-shortcuts.js';
import { LogoSymbol } from './logo.js';
import { Sidebar } from './sidebar.js';

interface PageView {
  readonly title: string;
  readonly View: () => JSX.Element | null;
  /** Whether the page subscribes to live data itself. Other pages receive only the overview. */
  readonly subscribes?: boolean;
}

const VIEWS: Readonly<Record<Page, PageView>> = {
  overview: { title: 'Overview', View: Overview, subscribes: true },
  topics: { title: 'Topics', View: Topics, subscribes: true },
  clients: { title: 'Clients', View: Clients },
  quotas: { title: 'Quotas', View: Quotas },
  queues: { title: 'Queues', View: Queues },
  streams: { title: 'Streams', View: Streams },
  losses: { title: 'Losses', View: Losses },
  events: { title: 'Events', View: Events, subscribes: true },
  watch: { title: 'Silent topics', View: SilentTopics },
  why: { title: 'Troubleshoot', View: Troubleshoot, subscribes: true },
  traces: { title: 'Traces', View: Traces, subscribes: true },
  access: { title: 'Access', View: Access },
  bridges: { title: 'Bridges', View: Bridges },
  backups: { title: 'Backups', View: Backups },
  nodes: { title: 'Nodes', View: Nodes },
};

export function App(): JSX.Element | null {
  if (login.value === undefined) return null;
  return login.value ? <Console /> : <LoginPage />;
}

/** The layout for a logged-in user. */
function Console(): JSX.Element {
  const { page, query } = route.value;
  const { title, View, subscribes } = VIEWS[page];
  const attention = usePolledAttention();
  const main = useRef<HTMLElement>(null);
  useEffect(() => {
    const ended = startLive();
    const overviewEnded = startOverview();
    return () => {
      ended();
      overviewEnded();
    };
  }, []);
  useEffect(() => (subscribes ? undefined : subscribe({ parts: [] })), [subscribes]);
  // Register before the first paint, so that no key press is lost.
  useLayoutEffect(watchKeys, []);
  useEffect(() => {
    document.title = `${query.get('name') ?? query.get('id') ?? title} – RobustMQ`;
  }, [page, query]);
  useLayoutEffect(() => main.current?.focus({ preventScroll: true }), [page]);
  return (
    <div class={`console${outage.value ? ' old' : ''}`}>
      <LogoSymbol />
      <button type="button" class="skip" onClick={() => main.current?.focus()}>
        Skip to content
      </button>
      <AttentionContext.Provider value={attention}>
        <Sidebar page={page} />
        <Header page={page} />
        <main id="main" tabIndex={-1} ref={main}>
          <Problems key={page} all={page === 'overview'} />
          <View />
          <ActionNotice />
        </main>
      </AttentionContext.Provider>
      <ConfirmationDialog />
      <KeysDialog />
    </div>
  );
}
