import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { Absence } from '../components/absence.js';
import { showResult } from '../components/action-notice.js';
import { nowMs } from '../components/current-time.js';
import { type Column, DataTable } from '../components/data-table.js';
import { ErrorText } from '../components/error-text.js';
import { ChangeForm, exactValue, fieldValue, Select } from '../components/submit-form.js';
import { Name } from '../components/truncated-name.js';
import { change, post } from '../data/api-client.js';
import type { Trace, TraceEntry, TraceList } from '../data/api-types.js';
import { listen, subscribe } from '../data/live-stream.js';
import { hasRole } from '../data/login-state.js';
import { displayText } from '../data/payload-encoding.js';
import { link, navigate, route } from '../data/router.js';
import { usePolling } from '../data/use-polling.js';
import { duration, preciseTime } from '../format.js';

const KINDS = { client: 'client id', user: 'user', address: 'address', topic: 'topic or filter' } as const;

/** Packet traces for a client, user, address or topic. */
export function Traces(): JSX.Element {
  const id = route.value.query.get('id');
  const isFollowed = id !== null && hasRole('operate');
  useEffect(() => subscribe(isFollowed ? { parts: ['trace'], traceId: id } : { parts: [] }), [id, isFollowed]);
  return (
    <>
      <div class="title">
        <h1>Traces</h1>
        <a href={link('why')}>Back to Troubleshoot</a>
      </div>
      {hasRole('operate') ? <RunningTraces chosen={id} /> : <p>Traces require the operate role.</p>}
      {isFollowed && <Entries key={id} />}
    </>
  );
}

function RunningTraces({ chosen }: { chosen: string | null }): JSX.Element {
  const { data, error, refetch } = usePolling<TraceList>('/traces', {}, 3000);
  const start = async (form: FormData): Promise<string> => {
    const trace = await post<Trace>('/traces', {
      type: form.get('type'),
      value: (form.get('type') === 'address' ? fieldValue : exactValue)(form, 'value'),
      includePayloads: form.has('payloads'),
    });
    refetch();
    navigate('traces', { id: trace.id });
    const hasSpace = trace.value !== trace.value.trim();
    return `The trace has started.${hasSpace ? ' Its value begins or ends with a space, which is part of the name.' : ''}`;
  };
  const traceLink = ({ id, type, value }: Trace): JSX.Element => (
    <a href={link('traces', { id })} aria-current={id === chosen ? 'true' : undefined}>
      {KINDS[type]} <Name text={value} />
    </a>
  );
  const stop = ({ id: traceId }: Trace): JSX.Element => (
    <button
      type="button"
      class="plain"
      onClick={() => showResult(change('PUT', '/traces/{traceId}/stop', { traceId }).finally(refetch))}
    >
      Stop
    </button>
  );
  const columns: Column<Trace>[] = [
    { name: 'Trace of', cell: traceLink },
    { name: 'Ends in', cell: ({ expiresAt }) => duration(Date.parse(expiresAt) - nowMs.value) },
    { cell: stop },
  ];
  return (
    <>
      <ErrorText error={error} />
      <DataTable class="stack traced" columns={columns} items={data?.items ?? []} keyOf={({ id }) => id} />
      <section>
        <h2>Start a trace</h2>
        <p>A trace records every matching packet for an hour. The client does not have to be connected yet.</p>
        <ChangeForm verb="Start" act={start}>
          <Select label="Type" name="type" choices={Object.entries(KINDS)} />
          <label class="wide">
            Value
            <input name="value" spellcheck={false} dir="auto" required />
          </label>
          <label class="tick">
            <input type="checkbox" name="payloads" /> Include payloads
          </label>
        </ChangeForm>
      </section>
    </>
  );
}

const SHOWN_MAX = 500;
const DIRECTIONS = { inbound: 'received', outbound: 'sent', internal: '' } as const;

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
              .sort((one, other) => Date.parse(one.time) - Date.parse(other.time))
              .slice(-SHOWN_MAX),
          ),
      }),
    [],
  );
  return (
    <section>
      <h2>Packets</h2>
      {entries.length === 0 && (
        <p class="dim">
          <Absence of="packets">No packets yet.</Absence>
        </p>
      )}
      <table class="stack brief packets">
        <tbody>
          {entries.toReversed().map((entry) => (
            <tr key={entry.id}>
              <td class="dim" data-t="Time">
                {preciseTime(entry.time)}
              </td>
              <td data-t="Client" class="who">
                <Name text={entry.clientId} />
              </td>
              <td class="dim">{DIRECTIONS[entry.direction]}</td>
              <td>
                <bdi>{entry.message}</bdi>
                {entry.payload && (
                  <code>
                    {' '}
                    <bdi>{displayText(entry.payload)}</bdi>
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
