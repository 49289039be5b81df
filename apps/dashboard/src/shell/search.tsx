import type { JSX, TargetedKeyboardEvent } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { Absence } from '../components/absence.js';
import { Name } from '../components/truncated-name.js';
import { get } from '../data/api-client.js';
import type { ClientList, TopicList } from '../data/api-types.js';
import { link, type Page, searchText, updateQuery } from '../data/router.js';
import { useUnreachableNodesOf } from '../data/unreachable-nodes.js';

const HINTS: Partial<Readonly<Record<Page, string>>> = {
  topics: 'Find topics by name or filter, such as garden/#',
  clients: 'Find clients by id, user or address',
};

interface Found {
  readonly text: string;
  readonly kind: 'client' | 'topic';
  readonly href: string;
}

const WAIT_MS = 150;
const FOUND_MAX = 5;

/** The global search field. It filters the list on list pages, and suggests clients and topics on other pages. */
export function Search({ page }: { page: Page }): JSX.Element {
  const filters = HINTS[page] !== undefined;
  const [response, setResponse] = useState<Awaited<ReturnType<typeof find>>>();
  useUnreachableNodesOf(response);
  const found = response?.items;
  const [chosen, choose] = useState(0);
  const [typed, setTyped] = useState('');
  const text = filters ? searchText() : typed;
  const setText = (value: string): void => (filters ? updateQuery({ q: value || undefined }) : setTyped(value));
  // Clear the search when the page changes.
  useEffect(() => setTyped(''), [page]);
  useEffect(() => {
    setResponse(undefined);
    if (filters || text.trim() === '') return;
    const abort = new AbortController();
    const timer = setTimeout(() => find(text.trim(), abort.signal).then(setResponse, () => undefined), WAIT_MS);
    return () => {
      clearTimeout(timer);
      abort.abort();
    };
  }, [text, filters]);
  const leave = (): void => {
    setText('');
    setResponse(undefined);
  };
  const press = (event: TargetedKeyboardEvent<HTMLInputElement>): void => {
    if (event.key === 'Escape') {
      leave();
      event.currentTarget.blur();
    }
    if (!found?.length) return;
    if (event.key === 'ArrowDown') choose((chosen + 1) % found.length);
    if (event.key === 'ArrowUp') choose((chosen + found.length - 1) % found.length);
    if (event.key !== 'Enter') return;
    location.hash = found[Math.min(chosen, found.length - 1)]?.href ?? '';
    leave();
  };
  return (
    <div class="find">
      <input
        id="find"
        type="text"
        enterkeyhint="search"
        role="combobox"
        autocomplete="off"
        spellcheck={false}
        dir="auto"
        aria-label="Search"
        aria-expanded={found !== undefined}
        aria-controls="found"
        aria-activedescendant={found?.length ? `found-${chosen}` : undefined}
        placeholder={HINTS[page] ?? 'Find a client or topic'}
        value={text}
        onInput={(event) => {
          setText(event.currentTarget.value);
          choose(0);
        }}
        onKeyDown={press}
      />
      <kbd>/</kbd>
      {found && <FoundList found={found} chosen={chosen} text={text} onLeave={leave} />}
    </div>
  );
}

async function find(text: string, signal: AbortSignal) {
  const [clients, topics] = await Promise.all([
    get<ClientList>('/clients', { search: text, limit: FOUND_MAX }, signal),
    get<TopicList>('/topics', { search: text, limit: FOUND_MAX }, signal),
  ]);
  const items: readonly Found[] = [
    ...clients.items.map(({ clientId: id }): Found => ({ text: id, kind: 'client', href: link('clients', { id }) })),
    ...topics.items.map(({ topic }): Found => ({ text: topic, kind: 'topic', href: link('topics', { name: topic }) })),
  ];
  return { items, unreachableNodes: [...clients.unreachableNodes, ...topics.unreachableNodes] };
}

interface FoundListProps {
  readonly found: readonly Found[];
  readonly chosen: number;
  readonly text: string;
  readonly onLeave: () => void;
}

function FoundList({ found, chosen, text, onLeave }: FoundListProps): JSX.Element {
  if (found.length === 0) {
    return (
      <p id="found" role="status">
        <Absence of="such clients or topics">No client or topic matches “{text}”.</Absence>
      </p>
    );
  }
  return (
    <div id="found" role="listbox" aria-label="Search results">
      {found.map(({ text: name, kind, href }, index) => (
        <a
          key={href}
          id={`found-${index}`}
          role="option"
          tabIndex={-1}
          aria-selected={index === chosen}
          href={href}
          onClick={onLeave}
        >
          <Name text={name} />
          <span class="dim">{kind}</span>
        </a>
      ))}
    </div>
  );
}
