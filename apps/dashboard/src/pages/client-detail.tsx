import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { State } from '../components/client-state-badge.js';
import { Confirm } from '../components/confirm-button.js';
import { nowMs } from '../components/current-time.js';
import { Title } from '../components/detail-title.js';
import { EventLog, EventsSince } from '../components/event-log.js';
import { RewindForm } from '../components/rewind-form.js';
import { get, post, queryString, RequestError, remove } from '../data/api-client.js';
import type { Client, Done, EndedClient, Events, Trace } from '../data/api-types.js';
import { hasRole } from '../data/login-state.js';
import { link, navigate } from '../data/router.js';
import { usePolling } from '../data/use-polling.js';
import { duration, formatCompact, plural } from '../format.js';

const REFRESH_MS = 2000;
const EVENTS_MAX = 20;
const BAN_MS = 12 * 3_600_000;

/** The details of one client, refreshed every two seconds. */
export function ClientDetail({ id }: { id: string }): JSX.Element {
  const [client, setClient] = useState<Client>();
  const [error, setError] = useState<Error>();
  useEffect(() => {
    const abort = new AbortController();
    const load = (): void => {
      if (document.hidden) return;
      get<Client>('/client', { id }, abort.signal).then(
        (response) => {
          setClient(response);
          setError(undefined);
        },
        (failed) => !abort.signal.aborted && setError(failed),
      );
    };
    load();
    const timer = setInterval(load, REFRESH_MS);
    return () => {
      clearInterval(timer);
      abort.abort();
    };
  }, [id]);
  const isGone = error instanceof RequestError && error.code === 'NO_CLIENT';
  return (
    <>
      <a class="back" href={link('clients')}>
        Back to all clients
      </a>
      <div class="top">
        <Title text={id} />
        <a class="shut" href={link('clients')}>
          Close
        </a>
      </div>
      {isGone && (
        <p>
          {error.message} <a href={link('why', { client: id, does: 'connect' })}>Find out why</a>.
        </p>
      )}
      {error && !isGone && <p class="lost-t">{error.message}</p>}
      {client && !isGone && <ClientSummary client={client} />}
      {client && hasRole('operate') && (
        // Hidden instead of removed, so that the result survives while the session migrates.
        <section class="rewind" hidden={isGone}>
          <h2>Rewind</h2>
          <p class="dim">Deliver past messages from streams again, as if the client had been offline since then.</p>
          <RewindForm id={id} />
        </section>
      )}
      <ClientEvents id={id} />
    </>
  );
}

function ClientSummary({ client }: { client: Client }): JSX.Element {
  return (
    <>
      <p>
        <State client={client} />
        {client.state === 'losing' && (
          <>
            {' '}
            <a href={link('why', { client: client.id, does: 'get', topic: client.subscriptions[0]?.filter })}>
              Troubleshoot
            </a>
          </>
        )}
      </p>
      <Facts client={client} />
      {hasRole('operate') && <Actions client={client} />}
      <Subscriptions client={client} />
    </>
  );
}

/** The events of a client. They are also shown after it has disconnected, because they explain why. */
function ClientEvents({ id }: { id: string }): JSX.Element | null {
  const { data } = usePolling<Events>(`/events${queryString({ client: id, limit: EVENTS_MAX })}`, REFRESH_MS);
  if (!data) return null;
  return (
    <section>
      <h2>Events</h2>
      <EventLog events={data.items} />
      {!data.next && <EventsSince events={data} />}
    </section>
  );
}

const rateText = (rate: number | undefined): string | undefined =>
  rate === undefined ? undefined : rate === 0 ? 'idle' : `${formatCompact(rate)} per second`;

function Facts({ client }: { client: Client }): JSX.Element {
  const { state, node, sinceMs, user, address, mqtt, keepAliveS, will, waiting, oldestMs, sessionEndsS } = client;
  const since = sinceMs === undefined ? '' : `, for ${duration(nowMs.value - sinceMs)}`;
  const rows: readonly (readonly [string, string | undefined])[] = [
    [state === 'away' ? 'Offline' : 'Connected', state === 'away' ? since.slice(2) : `to node ${node}${since}`],
    ['User', user],
    ['Address', address],
    [
      'Protocol',
      mqtt &&
        `MQTT ${mqtt}${keepAliveS === undefined ? '' : keepAliveS ? `, keep alive ${keepAliveS} s` : ', no keep alive'}`,
    ],
    ['Publishing', rateText(client.in)],
    ['Receiving', rateText(client.out)],
    [
      'Queued',
      waiting
        ? `${plural(waiting, 'message')}${oldestMs === undefined ? '' : `, the oldest is ${duration(nowMs.value - oldestMs)} old`}`
        : 'none',
    ],
    ['Session', sessionText(sessionEndsS)],
    ['Will', will && `${will.topic}, QoS ${will.qos}${will.retain ? ', retained' : ''}`],
  ];
  return (
    <dl class="facts">
      {rows.map(([name, value]) =>
        value ? (
          <div key={name}>
            <dt>{name}</dt>
            <dd>
              <bdi>{value}</bdi>
            </dd>
          </div>
        ) : null,
      )}
    </dl>
  );
}

function sessionText(endsS: number | null | undefined): string | undefined {
  if (endsS === undefined) return undefined;
  if (endsS === null) return 'never expires';
  return endsS === 0 ? 'ends with the connection' : `expires ${duration(endsS * 1000)} after disconnect`;
}

async function trace(client: string): Promise<void> {
  const { id } = await post<Trace>('/traces', { of: 'client', value: client });
  navigate('traces', { id });
}

function Actions({ client: { id, state, waiting } }: { client: Client }): JSX.Element {
  const end = (session: boolean) => async (): Promise<string> =>
    (await remove<EndedClient>('/client', { id, session })).say;
  return (
    <div class="row">
      {state !== 'away' && (
        <Confirm
          label="Disconnect…"
          question={`${id} will be disconnected. It may reconnect after 3 seconds, which most clients do automatically.`}
          verb="Disconnect client"
          act={end(false)}
        />
      )}
      <Confirm
        label="Delete session…"
        question={`${id} will lose its subscriptions${waiting ? ` and ${plural(waiting, 'queued message')}` : ''}. It starts a new session when it reconnects.`}
        verb="Delete session"
        act={end(true)}
        isDestructive
      />
      <Confirm
        label="Ban…"
        question={`${id} will be disconnected and cannot reconnect for 12 hours.`}
        verb="Ban client"
        act={async () => (await post<Done>('/bans', { kind: 'client', value: id, forMs: BAN_MS })).say}
        isDestructive
      />
      <button type="button" onClick={() => void trace(id)}>
        Trace
      </button>
    </div>
  );
}

function Subscriptions({ client: { subscriptions } }: { client: Client }): JSX.Element {
  return (
    <section>
      <h2>Subscriptions</h2>
      {subscriptions.length === 0 ? (
        <p class="dim">None.</p>
      ) : (
        <table>
          <tbody>
            {subscriptions.map(({ filter, qos }) => (
              <tr key={filter}>
                <td>
                  <code>
                    <bdi>{filter}</bdi>
                  </code>
                </td>
                <td class="num dim">QoS {qos}</td>
              </tr>
            ))}
          </tbody>
        </table>
      )}
    </section>
  );
}
