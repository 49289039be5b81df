import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { nowMs } from '../components/current-time.js';
import { Problems } from '../components/problem-banner.js';
import { ChangeForm, fieldValue } from '../components/submit-form.js';
import { Name } from '../components/truncated-name.js';
import { post, remove } from '../data/api-client.js';
import type { Done, Trace, TraceEntry, Traces as TracesAnswer } from '../data/api-types.js';
import { listen, subscribe } from '../data/live-stream.js';
import { hasRole } from '../data/login-state.js';
import { link, navigate, route } from '../data/router.js';
import { usePolling } from '../data/use-polling.js';
import { clockSeconds, duration } from '../format.js';

const KINDS = { client: 'client id', user: 'user', address: 'address', topic: 'topic or filter' } as const;

/** Packet traces for a client, user, address or topic. */
export function Traces(): JSX.Element {
  const id = route.value.query.get('id');
  const isFollowed = id !== null && hasRole('operate');
  useEffect(() => subscribe(isFollowed ? { parts: ['trace'], id } : { parts: [] }), [id, isFollowed]);
  return (
    <>
      <Problems />
      <div class="title">
        <h1>Traces</h1>
        <a href={link('why')}>Back to Troubleshoot</a>
      </div>
      {hasRole('operate') ? <TraceList chosen={id} /> : <p>Traces require the operate role.</p>}
      {isFollowed && <Entries key={id} />}
    </>
  );
}

function TraceList({ chosen }: { chosen: string | null }): JSX.Element {
  const { data, error, refetch } = usePolling<TracesAnswer>('/traces', 3000);
  const start = async (form: FormData): Promise<string> => {
    const trace = await post<Trace>('/traces', {
      of: form.get('of'),
      value: fieldValue(form, 'value'),
      payloads: form.has('payloads'),
    });
    refetch();
    navigate('traces', { id: trace.id });
    return 'The trace has started.';
  };
  const stop = async (id: string): Promise<void> => {
    await remove<Done>('/traces', { id });
    refetch();
  };
  return (
    <>
      {error && <p class="lost-t">{error}</p>}
      {data && data.items.length > 0 && (
        <table class="stack traced">
          <thead>
            <tr>
              <th scope="col">Trace of</th>
              <th scope="col">Ends in</th>
              <th scope="col">
                <span class="unseen">Actions</span>
              </th>
            </tr>
          </thead>
          <tbody>
            {data.items.map(({ id, of, value, untilMs }) => (
              <tr key={id}>
                <td>
                  <a href={link('traces', { id })} aria-current={id === chosen ? 'true' : undefined}>
                    {KINDS[of]} <Name text={value} />
                  </a>
                </td>
                <td data-t="Ends in">{duration(untilMs - nowMs.value)}</td>
                <td class="num">
                  <button type="button" class="plain" onClick={() => void stop(id)}>
                    Stop
                  </button>
                </td>
              </tr>
            ))}
          </tbody>
        </table>
      )}
      <TraceForm act={start} />
    </>
  );
}

function TraceForm({ act }: { act: (form: FormData) => Promise<string> }): JSX.Element {
  return (
    <section>
      <h2>Start a trace</h2>
      <p>A trace records every matching packet for an hour. The client does not have to be connected yet.</p>
      <ChangeForm verb="Start" act={act}>
        <label>
          Type
          <select name="of">
            {Object.entries(KINDS).map(([value, text]) => (
              <option key={value} value={value}>
                {text}
              </option>
            ))}
          </select>
        </label>
        <label class="wide">
          Value
          <input name="value" spellcheck={false} dir="auto" required />
        </label>
        <label class="tick">
          <input type="checkbox" name="payloads" /> Include payloads
        </label>
      </ChangeForm>
    </section>
  );
}

const SHOWN_MAX = 500;
const DIRECTIONS = { in: 'received', out: 'sent', broker: '' } as const;

/** The trace entries, newest first. */
function Entries(): JSX.Element {
  const [entries, setEntries] = useState<readonly TraceEntry[]>([]);
  useEffect(
    () =>
      listen({
        // Deduplicate, because a reopened stream resends all entries.
        trace: ({ items }) =>
          setEntries((before) =>
            [...new Map([...before, ...items].map((entry) => [entry.id, entry])).values()]
              .sort((one, other) => one.atMs - other.atMs)
              .slice(-SHOWN_MAX),
          ),
      }),
    [],
  );
  return (
    <section>
      <h2>Packets</h2>
      {entries.length === 0 && <p class="dim">No packets yet.</p>}
      <table class="stack brief packets">
        <tbody>
          {entries.toReversed().map((entry) => (
            <tr key={entry.id}>
              <td class="dim" data-t="Time">
                {clockSeconds(entry.atMs)}.{String(Math.floor(entry.atMs % 1000)).padStart(3, '0')}
              </td>
              <td data-t="Client" class="who">
                <Name text={entry.client} />
              </td>
              <td class="dim">{DIRECTIONS[entry.way]}</td>
              <td>
                <bdi>{entry.say}</bdi>
                {entry.payload && (
                  <code>
                    {' '}
                    <bdi>{entry.payload.text ?? entry.payload.hex}</bdi>
                  </code>
                )}
              </td>
            </tr>
          ))}
        </tbody>
      </table>
    </section>
  );
}
