// A paged list of stored messages, for a queue or a stream.
import type { ComponentChildren, JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { get } from '../data/api-client.js';
import type { Payload, StoredMessage } from '../data/api-types.js';
import { displayText } from '../data/payload-encoding.js';
import { link } from '../data/router.js';
import { bytes, fullTime, preciseTime } from '../format.js';
import { nowMs } from './current-time.js';
import { ErrorText } from './error-text.js';
import { Facts } from './facts-list.js';
import { PayloadActions, PayloadView } from './payload-view.js';
import { Name } from './truncated-name.js';

interface MessagePage<Item> {
  readonly items: readonly Item[];
  readonly nextCursor?: string | undefined;
  readonly warnings: readonly string[];
}

interface MessageListProps<Item> {
  readonly path: string;
  /** The list does not notice a change, so give it a `key`. */
  readonly input: object;
  /** Whether the first page refreshes itself until the user opens a message or loads more. */
  readonly isLive: boolean;
  readonly emptyText: string;
  /** The first column: an offset or a state. */
  readonly labelOf: (item: Item) => ComponentChildren;
  /** Loads more of a truncated payload. */
  readonly loadPayload?: (item: Item) => Promise<Payload>;
}

const REFRESH_MS = 3000;
const PAYLOAD_BYTES = 16 * 1024;
const ROWS_MAX = 1000;
/** A scan may end a page before it has found a message. This many such pages are skipped without a click. */
const EMPTY_PAGES_MAX = 10;

async function fetchPage<Item>(path: string, input: object, signal: AbortSignal): Promise<MessagePage<Item>> {
  let page = await get<MessagePage<Item>>(path, input, signal);
  for (let left = EMPTY_PAGES_MAX; left > 0 && page.items.length === 0 && page.nextCursor !== undefined; left--) {
    const next = await get<MessagePage<Item>>(path, { ...input, cursor: page.nextCursor }, signal);
    page = { ...next, warnings: [...page.warnings, ...next.warnings] };
  }
  return page;
}

function useMessagePages<Item>(path: string, input: object, isRefreshing: boolean) {
  const [state, setState] = useState<{ list?: MessagePage<Item>; error?: Error }>({});
  const running = useRef<AbortController>(undefined);
  /** Loads the first page, or the one that follows `before`. */
  const load = async (before?: MessagePage<Item>): Promise<void> => {
    running.current?.abort();
    const own = new AbortController();
    running.current = own;
    try {
      const query = { ...input, maxPayloadBytes: PAYLOAD_BYTES, cursor: before?.nextCursor };
      const { items, nextCursor, warnings } = await fetchPage<Item>(path, query, own.signal);
      const all = [...(before?.items ?? []), ...items].slice(-ROWS_MAX);
      setState({
        list: { items: all, nextCursor, warnings: [...new Set([...(before?.warnings ?? []), ...warnings])] },
      });
    } catch (error) {
      if (!own.signal.aborted) setState((old) => ({ ...old, error: error as Error })); // get() rejects with errors
    }
    if (running.current === own) running.current = undefined;
  };
  useEffect(() => {
    void load();
    return () => running.current?.abort();
  }, []);
  useEffect(() => {
    if (!isRefreshing) return;
    const timer = setInterval(() => document.hidden || running.current || load(), REFRESH_MS);
    return () => clearInterval(timer);
  }, [isRefreshing]);
  return { ...state, load, cancel: () => running.current?.abort() };
}

export function MessageList<Item extends StoredMessage>(props: MessageListProps<Item>): JSX.Element {
  const { path, input, isLive, emptyText, labelOf, loadPayload } = props;
  const [isPaused, setPaused] = useState(false);
  const [generation, setGeneration] = useState(0);
  const { list, error, load, cancel } = useMessagePages<Item>(path, input, isLive && !isPaused);
  const pause = (): void => {
    if (!isPaused) cancel();
    setPaused(true);
  };
  const more = (): void => {
    setPaused(true);
    void load(list);
  };
  const refresh = (): void => {
    setPaused(false);
    setGeneration(generation + 1); // closes the open messages
    void load();
  };
  const emptyNote = list?.nextCursor === undefined ? emptyText : 'No message was found in the part searched so far.';
  return (
    <>
      <ErrorText error={error} />
      {list?.warnings.map((warning) => (
        <p key={warning} class="dim">
          {warning}
        </p>
      ))}
      {list?.items.length === 0 && <p class="dim">{emptyNote}</p>}
      <ol class="messages" key={generation}>
        {list?.items.map((item, index) => (
          <MessageRow
            key={`${index} ${item.publishedAt}`}
            message={item}
            label={labelOf(item)}
            onOpen={pause}
            loadPayload={loadPayload && (() => loadPayload(item))}
          />
        ))}
      </ol>
      <div class="row after">
        {list?.nextCursor !== undefined && (
          <button type="button" onClick={more}>
            More messages
          </button>
        )}
        {(isPaused || !isLive) && (list || error) && (
          <button type="button" class="plain" onClick={refresh}>
            {isLive ? 'Resume updates' : 'Refresh'}
          </button>
        )}
      </div>
    </>
  );
}

interface MessageRowProps {
  readonly message: StoredMessage;
  readonly label: ComponentChildren;
  readonly onOpen: () => void;
  readonly loadPayload: (() => Promise<Payload>) | undefined;
}

const SUMMARY_LENGTH = 200;

function MessageRow({ message, label, onOpen, loadPayload }: MessageRowProps): JSX.Element {
  const [isOpen, setOpen] = useState(false);
  const { topic, payload, publishedAt } = message;
  const isText = payload.encoding === 'utf8' && payload.sizeBytes > 0;
  const placeholder = payload.sizeBytes === 0 ? 'empty' : `binary, ${bytes(payload.sizeBytes)}`;
  return (
    <li>
      <details onToggle={({ currentTarget }) => setOpen(currentTarget.open)}>
        {/* biome-ignore lint/a11y/noStaticElementInteractions: a summary is a button */}
        <summary onClick={onOpen}>
          <span class="message-label">{label}</span>
          <time class="dim" dateTime={publishedAt}>
            {preciseTime(publishedAt, nowMs.value)}
          </time>
          <span class="message-topic">
            <Name text={topic} />
          </span>
          <bdi class={`cut ${isText ? 'mono' : 'dim'}`}>
            {isText ? displayText(payload, SUMMARY_LENGTH) : placeholder}
          </bdi>
        </summary>
        {isOpen && <MessageDetails message={message} loadPayload={loadPayload} />}
      </details>
    </li>
  );
}

function MessageDetails({ message, loadPayload }: Pick<MessageRowProps, 'message' | 'loadPayload'>): JSX.Element {
  const [loaded, setLoaded] = useState<Payload>();
  const [error, setError] = useState<Error>();
  const { topic, qos, retain, publisherClientId: clientId, publishedAt, expiresAt, properties = {} } = message;
  const payload = loaded ?? message.payload;
  const isExpired = expiresAt !== undefined && Date.parse(expiresAt) <= nowMs.value;
  return (
    <div class="message-details">
      <Facts
        rows={[
          ['Topic', topic],
          ['Published', fullTime(publishedAt)],
          ['Publisher', clientId && <a href={link('clients', { id: clientId })}>{clientId}</a>],
          ['Message', `QoS ${qos}${retain ? ', retained' : ''}, ${bytes(payload.sizeBytes)}`],
          [isExpired ? 'Expired' : 'Expires', expiresAt && fullTime(expiresAt)],
          ...Object.entries(properties),
        ]}
      />
      {payload.sizeBytes > 0 && <PayloadView payload={payload} />}
      <div class="row">
        {payload.truncated && loadPayload && !loaded && (
          <button type="button" class="plain" onClick={() => loadPayload().then(setLoaded, setError)}>
            Load up to 256 KiB
          </button>
        )}
        <PayloadActions payload={payload} topic={topic} />
      </div>
      <ErrorText error={error} />
    </div>
  );
}
