import type { JSX, TargetedSubmitEvent } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { MessageList } from '../components/message-list.js';
import { exactValue, fieldValue, Input, Select, TimeInput } from '../components/submit-form.js';
import { get } from '../data/api-client.js';
import type { Payload, Stream, StreamMessage, StreamMessageList } from '../data/api-types.js';
import { route, updateQuery } from '../data/router.js';
import { formatInteger } from '../format.js';

const PATH = '/streams/{name}/messages';
const PAGE_SIZE = 25;
const STARTS = { newest: 'Newest message', oldest: 'Oldest message', time: 'Time', offset: 'Offset' } as const;

/** The position is in the URL, so that it can be shared. */
function readPosition() {
  const { query } = route.value;
  const [time, offset, topicFilter] = ['time', 'offset', 'filter'].map((name) => query.get(name) ?? undefined);
  const end = query.get('start') === 'oldest' ? 'oldest' : 'newest';
  const start: keyof typeof STARTS = offset !== undefined ? 'offset' : time !== undefined ? 'time' : end;
  return { start, time, offset, topicFilter };
}

export function StreamBrowser({ stream }: { stream: Stream }): JSX.Element {
  const { name, messageCount, firstOffset, nextOffset } = stream;
  const { start, time, offset, topicFilter } = readPosition();
  const input = { name, order: start === 'newest' ? 'desc' : 'asc', time, offset, topicFilter, limit: PAGE_SIZE };
  const loadPayload = async (message: StreamMessage): Promise<Payload> => {
    const query = { name, offset: message.offset, limit: 1, maxPayloadBytes: 256 * 1024 };
    const [found] = (await get<StreamMessageList>(PATH, query)).items;
    if (found?.offset !== message.offset) throw new RangeError('Retention has deleted this message.');
    return found.payload;
  };
  const title = useRef<HTMLDivElement>(null);
  // With many streams, or on a phone, the browser of the chosen stream starts below the window.
  useEffect(() => {
    const isBelow = (title.current?.getBoundingClientRect().top ?? 0) > 0.7 * innerHeight;
    if (isBelow && route.value.query.has('name')) title.current?.scrollIntoView();
  }, []);
  const [showCount, setShowCount] = useState(0);
  const key = JSON.stringify(input);
  return (
    <section>
      <div class="title" ref={title}>
        <h2>Messages in {name}</h2>
        {messageCount > 0 && (
          <span class="dim">
            offsets {firstOffset} to {nextOffset - 1}
            {nextOffset - firstOffset !== messageCount && `, of which ${formatInteger(messageCount)} are in use`}
          </span>
        )}
      </div>
      <PositionForm key={`form ${key}`} onShow={() => setShowCount(showCount + 1)} />
      <MessageList<StreamMessage>
        key={`${showCount} ${key}`}
        path={PATH}
        input={input}
        isLive={start === 'newest' && topicFilter === undefined}
        emptyText={messageCount === 0 ? 'The stream is empty.' : 'No message matches from this position on.'}
        labelOf={(message) => (
          <span class="dim">
            {message.offset}
            {message.resent && ' resent'}
          </span>
        )}
        loadPayload={loadPayload}
      />
    </section>
  );
}

/** Formats a time for a `datetime-local` input. */
function toLocalInput(timeMs: number): string {
  if (Number.isNaN(timeMs)) return '';
  return new Date(timeMs - new Date(timeMs).getTimezoneOffset() * 60_000).toISOString().slice(0, 19);
}

function PositionForm({ onShow }: { onShow: () => void }): JSX.Element {
  const position = readPosition();
  const [start, setStart] = useState<string>(position.start);
  const [timeMs] = useState(() => (position.time ? Date.parse(position.time) : Date.now() - 3_600_000));
  const submit = (event: TargetedSubmitEvent<HTMLFormElement>): void => {
    event.preventDefault();
    const form = new FormData(event.currentTarget);
    const time = fieldValue(form, 'time');
    updateQuery({
      start: start === 'oldest' ? start : undefined,
      time: time && new Date(time).toISOString(),
      offset: fieldValue(form, 'offset'),
      filter: exactValue(form, 'filter'),
    });
    onShow();
  };
  return (
    <form class="change position" onSubmit={submit}>
      <div class="row">
        <Select label="Start at" name="start" choices={Object.entries(STARTS)} value={start} onPick={setStart} />
        {start === 'time' && <TimeInput defaultValue={toLocalInput(timeMs)} required />}
        {start === 'offset' && (
          <Input label="Offset" name="offset" type="number" min={0} defaultValue={position.offset ?? ''} required />
        )}
        <Input
          label="Topic filter (optional)"
          name="filter"
          defaultValue={position.topicFilter ?? ''}
          dir="auto"
          spellcheck={false}
          autocomplete="off"
        />
        <button type="submit">Show</button>
      </div>
    </form>
  );
}
