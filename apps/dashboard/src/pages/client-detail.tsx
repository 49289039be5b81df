import type { JSX } from 'preact';
import { showResult } from '../components/action-notice.js';
import { State } from '../components/client-state-badge.js';
import { Confirm } from '../components/confirm-button.js';
import { nowMs } from '../components/current-time.js';
import { Title } from '../components/detail-title.js';
import { ErrorText } from '../components/error-text.js';
import { EventLog, EventsSince } from '../components/event-log.js';
import { Facts } from '../components/facts-list.js';
import { MessageList } from '../components/message-list.js';
import { withHost } from '../components/node-name.js';
import { RewindForm } from '../components/rewind-form.js';
import { change, dryRun, post } from '../data/api-client.js';
import type { Client, EventList, QueuedMessage, Trace } from '../data/api-types.js';
import { hasRole } from '../data/login-state.js';
import { link, navigate } from '../data/router.js';
import { usePolling } from '../data/use-polling.js';
import { duration, formatCompact, plural, upTo } from '../format.js';

const REFRESH_MS = 2000;
const EVENTS_MAX = 20;
const BAN_SECONDS = 12 * 3600;

/** The details of one client, refreshed every two seconds. */
export function ClientDetail({ id }: { id: string }): JSX.Element {
  const { data: client, error } = usePolling<Client>('/clients/{clientId}', { clientId: id }, REFRESH_MS);
  const isGone = error?.code === 'CLIENT_NOT_FOUND';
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
          {error.message} <a href={link('why', { client: id, action: 'connect' })}>Find out why</a>.
        </p>
      )}
      {!isGone && <ErrorText error={error} />}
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
        {client.deliveryState === 'droppingMessages' && (
          <>
            {' '}
            <a href={link('why', { client: client.clientId, topic: client.subscriptions[0]?.topicFilter })}>
              Troubleshoot
            </a>
          </>
        )}
      </p>
      <ClientFacts client={client} />
      {hasRole('operate') && <Actions client={client} />}
      <Subscriptions client={client} />
      <Queue client={client} />
    </>
  );
}

/** The events of a client. They are also shown after it has disconnected, because they explain why. */
function ClientEvents({ id }: { id: string }): JSX.Element | null {
  const { data } = usePolling<EventList>('/events', { clientId: id, limit: EVENTS_MAX }, REFRESH_MS);
  if (!data) return null;
  return (
    <section>
      <h2>Events</h2>
      <EventLog events={data.items} />
      {!data.nextCursor && <EventsSince events={data} />}
    </section>
  );
}

const rateText = (rate: number | undefined): string | undefined =>
  rate === undefined ? undefined : rate === 0 ? 'idle' : `${formatCompact(rate)} per second`;

function ClientFacts({ client }: { client: Client }): JSX.Element {
  const {
    connected,
    protocolVersion,
    keepAliveSeconds,
    willMessage: will,
    queuedMessages,
    oldestQueuedMessageAt,
  } = client;
  const age = (time: string | undefined): string => (time ? duration(nowMs.value - Date.parse(time)) : '');
  const since = age(connected ? client.connectedAt : client.disconnectedAt);
  const keepAlive = keepAliveSeconds ? `, keep alive ${keepAliveSeconds} s` : ', no keep alive';
  const oldest = oldestQueuedMessageAt ? `, the oldest is ${age(oldestQueuedMessageAt)} old` : '';
  const queues = [
    ...(queuedMessages ? [`${upTo(client.queuedMessagesIsExact)}${plural(queuedMessages, 'message')}${oldest}`] : []),
    ...(client.inflightMessages
      ? [`${plural(client.inflightMessages, 'message')} in flight${queuedMessages ? '' : oldest}`]
      : []),
    ...client.subscriptions.flatMap(({ topicFilter, groupQueuedMessages: count, groupQueuedMessagesIsExact }) =>
      count ? `${upTo(groupQueuedMessagesIsExact)}${plural(count, 'message')} for the group ${topicFilter}` : [],
    ),
  ];
  return (
    <Facts
      rows={[
        connected
          ? ['Connected', `to node ${withHost(client.sessionNodeId)}${since && `, for ${since}`}`]
          : ['Offline', since && `for ${since}`],
        ['User', client.username],
        ['Address', client.remoteAddress],
        ['Protocol', protocolVersion && `MQTT ${protocolVersion}${keepAliveSeconds === undefined ? '' : keepAlive}`],
        ['Publishing', rateText(client.publishedPerSecond)],
        ['Receiving', rateText(client.deliveredPerSecond)],
        ['Queued', queues.join('; ') || 'none'],
        ['Session', sessionText(client.sessionExpirySeconds)],
        ['Will', will && `${will.topic}, QoS ${will.qos}${will.retain ? ', retained' : ''}`],
      ]}
    />
  );
}

const QUEUE_PAGE_SIZE = 10;

/** The messages that the client has yet to acknowledge, in delivery order. */
function Queue({ client: { clientId, queuedMessages } }: { client: Client }): JSX.Element | null {
  if (!hasRole('read'))
    return queuedMessages > 0 ? <p class="dim after">Viewing the queue requires the read role.</p> : null;
  return (
    <section aria-label="Queue">
      <h2>Queue</h2>
      <MessageList<QueuedMessage>
        path="/sessions/{clientId}/messages"
        input={{ clientId, limit: QUEUE_PAGE_SIZE }}
        isLive
        emptyText="No message is waiting for this client."
        labelOf={({ state }) =>
          state === 'inflight' ? <span class="st">in flight</span> : <span class="st wait">queued</span>
        }
      />
    </section>
  );
}

function sessionText(expirySeconds: number | null): string {
  if (expirySeconds === null) return 'never expires';
  return expirySeconds === 0
    ? 'ends with the connection'
    : `expires ${duration(expirySeconds * 1000)} after disconnect`;
}

async function trace(client: string): Promise<string> {
  const { id } = await post<Trace>('/traces', { type: 'client', value: client });
  navigate('traces', { id });
  return '';
}

function Actions({ client: { clientId: id, connected } }: { client: Client }): JSX.Element {
  const ban = { kind: 'client', value: id, durationSeconds: BAN_SECONDS };
  return (
    <div class="row">
      {connected && (
        <Confirm
          label="Disconnect…"
          preview={() => dryRun('DELETE', '/clients/{clientId}', { clientId: id })}
          question="The client may reconnect after 3 seconds, which most clients do automatically."
          verb="Disconnect client"
          act={() => change('DELETE', '/clients/{clientId}', { clientId: id })}
        />
      )}
      <Confirm
        label="Delete session…"
        preview={() => dryRun('DELETE', '/sessions/{clientId}', { clientId: id })}
        verb="Delete session"
        act={() => change('DELETE', '/sessions/{clientId}', { clientId: id })}
        isDestructive
      />
      <Confirm
        label="Ban…"
        preview={() => dryRun('POST', '/bans', ban)}
        question="The ban lasts 12 hours."
        verb="Ban client"
        act={() => change('POST', '/bans', ban)}
        isDestructive
      />
      <button type="button" onClick={() => showResult(trace(id))}>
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
            {subscriptions.map(({ topicFilter, qos }) => (
              <tr key={topicFilter}>
                <td>
                  <code>
                    <bdi>{topicFilter}</bdi>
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
