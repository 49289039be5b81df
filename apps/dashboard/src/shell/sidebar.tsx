import type { JSX } from 'preact';
import { useContext } from 'preact/hooks';
import { AttentionContext, countLosses } from '../data/attention.js';
import { overview } from '../data/overview.js';
import { link, type Page } from '../data/router.js';
import { formatCompact, formatInteger } from '../format.js';
import { LiveIndicator } from './live-indicator.js';
import { Brand } from './logo.js';

const NAMES: readonly (readonly [Page, string])[] = [
  ['overview', 'Overview'],
  ['topics', 'Topics'],
  ['clients', 'Clients'],
  ['queues', 'Queues'],
  ['streams', 'Streams'],
  ['bridges', 'Bridges'],
  ['watch', 'Watch'],
  ['losses', 'Losses'],
  ['why', 'Troubleshoot'],
  ['access', 'Access'],
  ['nodes', 'Nodes'],
  ['backups', 'Backups'],
];

/** The parent of each page that has no navigation entry. */
const PARENTS: Partial<Record<Page, Page>> = { events: 'clients', quotas: 'clients', traces: 'why' };

/** The navigation sidebar, with a key figure next to each page. */
export function Sidebar({ page }: { page: Page }): JSX.Element {
  const current = PARENTS[page] ?? page;
  return (
    <nav class="rail" aria-label="Pages">
      <Brand />
      <ul>
        {NAMES.map(([name, text]) => (
          <li key={name}>
            <a href={link(name)} aria-current={name === current ? 'page' : undefined}>
              {text}
              <Badge page={name} />
            </a>
          </li>
        ))}
      </ul>
      <LiveIndicator />
    </nav>
  );
}

function Badge({ page }: { page: Page }): JSX.Element | null {
  const { queues, losses } = useContext(AttentionContext);
  if (page === 'queues' && queues?.withoutWorkers.queues.length) return <small class="wait">no workers</small>;
  if (page === 'losses' && losses?.items.length) return <small class="lost">{countLosses(losses)} unconfirmed</small>;
  const state = overview.value;
  if (!state) return null;
  const { metrics, nodes, silentWatchedTopicCount } = state;
  if (page === 'topics' && metrics.publishedPerSecond)
    return <small>{formatCompact(metrics.publishedPerSecond)}/s</small>;
  if (page === 'clients' && metrics.connectedClients) return <small>{formatInteger(metrics.connectedClients)}</small>;
  if (page === 'watch' && silentWatchedTopicCount)
    return <small class="lost">{formatInteger(silentWatchedTopicCount)} silent</small>;
  if (page !== 'nodes') return null;
  const ready = nodes.filter((node) => node.status === 'ready').length;
  if (ready === nodes.length) return <small>{nodes.length}</small>;
  return (
    <small class="lost">
      {ready} of {nodes.length}
    </small>
  );
}
