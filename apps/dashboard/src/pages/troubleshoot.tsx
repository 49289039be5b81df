import type { JSX, TargetedSubmitEvent } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { CopyButton, ServerCommand, withServerFlags } from '../components/copyable-command.js';
import { EventLog } from '../components/event-log.js';
import { describeUnreachable } from '../components/node-name.js';
import { exactValue } from '../components/submit-form.js';
import { get } from '../data/api-client.js';
import type { Diagnosis, DiagnosisCheck, Recommendation } from '../data/api-types.js';
import { subscribe } from '../data/live-stream.js';
import { hasRole } from '../data/login-state.js';
import { recentEvents } from '../data/recent-events-store.js';
import { link, navigate, route } from '../data/router.js';
import { mayHoldData, useUnreachableNodesOf } from '../data/unreachable-nodes.js';
import { clockTime } from '../format.js';
import { EventTable } from './events.js';
import { LossTable } from './losses.js';

const ACTIONS = [
  ['receive', 'receive'],
  ['publish', 'publish to'],
  ['subscribe', 'subscribe to'],
  ['connect', 'connect'],
] as const;
type Action = (typeof ACTIONS)[number][0];

const actionOf = (text: string | null): Action => ACTIONS.find(([action]) => action === text)?.[0] ?? 'receive';

interface Query {
  readonly client: string;
  readonly action: Action;
  readonly topic: string;
}

/** The troubleshooting page: explains why a client cannot receive, publish, subscribe or connect. */
export function Troubleshoot(): JSX.Element {
  const { query } = route.value;
  const question: Query = {
    client: query.get('client') ?? '',
    action: actionOf(query.get('action')),
    topic: query.get('topic') ?? '',
  };
  const isAsked = question.client !== '' || question.topic !== '';
  const [checkCount, setCheckCount] = useState(0);
  const check = ({ client, action, topic }: Query): void => {
    if (client === question.client && action === question.action && topic === question.topic)
      setCheckCount(checkCount + 1);
    else navigate('why', { client: client || undefined, action, topic: topic || undefined });
  };
  useEffect(() => subscribe({ parts: isAsked ? [] : ['events'] }), [isAsked]);
  return (
    <>
      <h1 class="unseen">Why did a message not arrive?</h1>
      <QueryForm key={query.toString()} question={question} onCheck={check} />
      {isAsked ? (
        <DiagnosisView key={`answer ${checkCount} to ${query}`} question={question} />
      ) : (
        <>
          <p>Each node always records dropped messages, refused requests and closed connections.</p>
          {hasRole('operate') && (
            <p>
              To see every packet of a client, start a <a href={link('traces')}>trace</a>.
            </p>
          )}
          <RecentFailures />
        </>
      )}
    </>
  );
}

/** Recently dropped and refused requests, each with a link to its diagnosis. */
function RecentFailures(): JSX.Element | null {
  const events = recentEvents.value?.filter(({ type }) => type === 'dropped' || type === 'refused') ?? [];
  if (events.length === 0) return null;
  return (
    <section>
      <h2>Recently dropped or refused</h2>
      <EventTable events={events.slice(0, 10)} />
    </section>
  );
}

function QueryForm({ question, onCheck }: { question: Query; onCheck: (question: Query) => void }): JSX.Element {
  const [action, setAction] = useState<Action>(question.action);
  const submit = (event: TargetedSubmitEvent<HTMLFormElement>): void => {
    event.preventDefault();
    const form = new FormData(event.currentTarget);
    onCheck({ client: exactValue(form, 'client') ?? '', action, topic: exactValue(form, 'topic') ?? '' });
  };
  return (
    <form class="ask" onSubmit={submit}>
      <span>Why does</span>
      <input name="client" aria-label="Client" placeholder="a client" defaultValue={question.client} {...PLAIN} />
      <span>not</span>
      <select aria-label="Action" value={action} onChange={(event) => setAction(actionOf(event.currentTarget.value))}>
        {ACTIONS.map(([value, text]) => (
          <option key={value} value={value}>
            {text}
          </option>
        ))}
      </select>
      {action !== 'connect' && (
        <input name="topic" aria-label="Topic" placeholder="a topic" defaultValue={question.topic} {...PLAIN} />
      )}
      <span>?</span>
      <button type="submit" class="main">
        Check
      </button>
    </form>
  );
}

/** These inputs contain identifiers, which the browser must not autocorrect. */
const PLAIN = { autocomplete: 'off', spellcheck: false, dir: 'auto' } as const;

function DiagnosisView({ question }: { question: Query }): JSX.Element | null {
  const [result, setResult] = useState<Diagnosis>();
  const [error, setError] = useState<string>();
  const [checkedMs] = useState(Date.now);
  const { client, action, topic } = question;
  useEffect(() => {
    const input = { action, clientId: client || undefined, topic: (action !== 'connect' && topic) || undefined };
    get<Diagnosis>('/diagnosis', input).then(setResult, (failed: Error) => setError(failed.message));
  }, [client, action, topic]);
  useUnreachableNodesOf(result);
  if (error) return <p class="lost-t">{error}</p>;
  if (!result) return <p class="dim">Checking …</p>;
  return (
    <>
      <p class="verdict" role="status">
        {result.message}
      </p>
      {[client, topic].map(
        (name) =>
          name !== name.trim() && (
            <p key={name} class="wait-t">
              “<bdi class="exact">{name}</bdi>” begins or ends with a space, which is part of the name.
            </p>
          ),
      )}
      <div class="row">
        <CopyButton text={() => asText(result)} label="Copy the result as text" />
        <span class="dim">
          Checked at {clockTime(checkedMs)}. {describeUnreachable(result.unreachableNodes) || 'All nodes responded.'}
        </span>
      </div>
      <div class="parts">
        {result.discards?.[0] && (
          <section class="part">
            <h2>Discarded messages</h2>
            <LossTable losses={result.discards} />
          </section>
        )}
        <section class="part">
          <h2>Recent events</h2>
          <div>
            {result.recentEvents.length > 0 ? (
              <EventLog events={result.recentEvents} />
            ) : (
              <p>
                {mayHoldData(result.unreachableNodes).length > 0
                  ? `It is unknown whether there are recent events. ${describeUnreachable(result.unreachableNodes)}`
                  : nothingSince(result.eventHistoryCompleteSince, checkedMs)}
              </p>
            )}
          </div>
        </section>
        <section class="part">
          <h2>Current checks</h2>
          <Steps steps={result.checks} />
        </section>
        <section class="part">
          <h2>What to do</h2>
          <div>
            {result.recommendations.length > 0 ? (
              result.recommendations.map((one) => <Advice key={one.message} recommendation={one} />)
            ) : (
              <p>No suggestions.</p>
            )}
          </div>
        </section>
      </div>
    </>
  );
}

const HOUR_MS = 3_600_000;

/** The diagnosis covers the last hour, or less if the nodes have no older events. */
function nothingSince(since: string | undefined, checkedMs: number): string {
  if (since === undefined) return 'No drops or refusals are recorded.';
  if (Date.parse(since) < checkedMs - HOUR_MS) return 'Nothing was dropped or refused in the last hour.';
  return `Nothing was dropped or refused since ${clockTime(since, checkedMs)}. Earlier events may have been discarded.`;
}

const STEPS: Readonly<Record<DiagnosisCheck['result'], string>> = { passed: '', pending: 'hold', failed: 'stop' };

function Steps({ steps }: { steps: readonly DiagnosisCheck[] }): JSX.Element {
  return (
    <ol class="steps">
      {steps.map(({ result, name, message }) => (
        <li key={name} class={STEPS[result]}>
          <b>{name}</b>
          {message}
        </li>
      ))}
    </ol>
  );
}

function Advice({ recommendation: { message, command } }: { recommendation: Recommendation }): JSX.Element {
  return (
    <>
      <p>{message}</p>
      {command && <ServerCommand text={command} />}
    </>
  );
}

/** Formats the diagnosis as plain text, for pasting into a ticket. */
function asText({ message, recentEvents, discards = [], checks, recommendations }: Diagnosis): string {
  return [
    message,
    ...discards.map((one) => one.message),
    ['Recent events', ...recentEvents.map((event) => `${clockTime(event.lastOccurredAt)} ${event.message}`)].join('\n'),
    ['Current checks', ...checks.map((step) => `${step.result}: ${step.name}. ${step.message}`)].join('\n'),
    [
      'What to do',
      ...recommendations.flatMap((one) => [one.message, ...(one.command ? [`  ${withServerFlags(one.command)}`] : [])]),
    ].join('\n'),
  ].join('\n\n');
}
