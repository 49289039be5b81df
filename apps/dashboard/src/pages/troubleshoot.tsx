import type { JSX, TargetedSubmitEvent } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { Command, CopyButton } from '../components/copyable-command.js';
import { EventLog } from '../components/event-log.js';
import { Problems } from '../components/problem-banner.js';
import { post } from '../data/api-client.js';
import type { ToDo, Why as WhyAnswer, WhyRequest, WhyStep } from '../data/api-types.js';
import { subscribe } from '../data/live-stream.js';
import { hasRole } from '../data/login-state.js';
import { recentEvents } from '../data/recent-events-store.js';
import { link, navigate, route } from '../data/router.js';
import { clockTime } from '../format.js';
import { EventTable } from './events.js';

const DOES = [
  ['get', 'receive'],
  ['publish', 'publish to'],
  ['subscribe', 'subscribe to'],
  ['connect', 'connect'],
] as const;
type Does = (typeof DOES)[number][0];

const doesOf = (text: string | null): Does => DOES.find(([does]) => does === text)?.[0] ?? 'get';

interface Query {
  readonly client: string;
  readonly does: Does;
  readonly topic: string;
}

/** The troubleshooting page: explains why a client cannot receive, publish, subscribe or connect. */
export function Troubleshoot(): JSX.Element {
  const { query } = route.value;
  const question: Query = {
    client: query.get('client') ?? '',
    does: doesOf(query.get('does')),
    topic: query.get('topic') ?? '',
  };
  const isAsked = question.client !== '' || question.topic !== '';
  useEffect(() => subscribe({ parts: isAsked ? [] : ['events'] }), [isAsked]);
  return (
    <>
      <Problems />
      <h1 class="unseen">Why did a message not arrive?</h1>
      <QueryForm key={query.toString()} question={question} />
      {isAsked ? (
        <Diagnosis key={`answer to ${query}`} question={question} />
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
  const events = recentEvents.value?.filter(({ kind }) => kind === 'dropped' || kind === 'refused') ?? [];
  if (events.length === 0) return null;
  return (
    <section>
      <h2>Recently dropped or refused</h2>
      <EventTable events={events.slice(0, 10)} />
    </section>
  );
}

function QueryForm({ question }: { question: Query }): JSX.Element {
  const [does, setDoes] = useState<Does>(question.does);
  const submit = (event: TargetedSubmitEvent<HTMLFormElement>): void => {
    event.preventDefault();
    const form = new FormData(event.currentTarget);
    const given = (name: string): string | undefined => String(form.get(name) ?? '').trim() || undefined;
    navigate('why', { client: given('client'), does, topic: given('topic') });
  };
  return (
    <form class="ask" onSubmit={submit}>
      <span>Why does</span>
      <input name="client" aria-label="Client" placeholder="a client" defaultValue={question.client} {...PLAIN} />
      <span>not</span>
      <select aria-label="Action" value={does} onChange={(event) => setDoes(doesOf(event.currentTarget.value))}>
        {DOES.map(([value, text]) => (
          <option key={value} value={value}>
            {text}
          </option>
        ))}
      </select>
      {does !== 'connect' && (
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

function Diagnosis({ question }: { question: Query }): JSX.Element | null {
  const [result, setResult] = useState<WhyAnswer>();
  const [error, setError] = useState<string>();
  const [checkedMs] = useState(Date.now);
  const { client, does, topic } = question;
  useEffect(() => {
    const request: WhyRequest = { does, ...(client && { client }), ...(topic && does !== 'connect' && { topic }) };
    post<WhyAnswer>('/why', request).then(setResult, (failed: Error) => setError(failed.message));
  }, [client, does, topic]);
  if (error) return <p class="lost-t">{error}</p>;
  if (!result) return null;
  const unreachable = result.missing.map(({ node }) => `node ${node}`).join(', ');
  return (
    <>
      <p class="verdict" role="status">
        {result.say}
      </p>
      <div class="row">
        <CopyButton text={() => asText(result)} label="Copy the result as text" />
        <span class="dim">
          Checked at {clockTime(checkedMs)}. {unreachable ? `No response from ${unreachable}.` : 'All nodes responded.'}
        </span>
      </div>
      <div class="parts">
        <section class="part">
          <h2>Recent events</h2>
          <div>
            {result.happened.length > 0 ? (
              <EventLog events={result.happened} />
            ) : (
              <p>{nothingSince(result.completeSinceMs, checkedMs)}</p>
            )}
          </div>
        </section>
        <section class="part">
          <h2>Current checks</h2>
          <Steps steps={result.steps} />
        </section>
        <section class="part">
          <h2>What to do</h2>
          <div>
            {result.todo.length > 0 ? (
              result.todo.map((todo) => <Todo key={todo.say} todo={todo} />)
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
function nothingSince(sinceMs: number | undefined, checkedMs: number): string {
  if (sinceMs === undefined) return 'No drops or refusals are recorded.';
  if (sinceMs < checkedMs - HOUR_MS) return 'Nothing was dropped or refused in the last hour.';
  return `Nothing was dropped or refused since ${clockTime(sinceMs, checkedMs)}. Earlier events may have been discarded.`;
}

const STEPS: Readonly<Record<WhyStep['outcome'], string>> = { yes: '', waits: 'hold', no: 'stop' };

function Steps({ steps }: { steps: readonly WhyStep[] }): JSX.Element {
  return (
    <ol class="steps">
      {steps.map(({ outcome, what, say }) => (
        <li key={what} class={STEPS[outcome]}>
          <b>{what}</b>
          {say}
        </li>
      ))}
    </ol>
  );
}

function Todo({ todo: { say, command } }: { todo: ToDo }): JSX.Element {
  return (
    <>
      <p>{say}</p>
      {command && <Command text={command} />}
    </>
  );
}

/** Formats the diagnosis as plain text, for pasting into a ticket. */
function asText({ say, happened, steps, todo }: WhyAnswer): string {
  return [
    say,
    ['Recent events', ...happened.map((event) => `${clockTime(event.lastMs)} ${event.say}`)].join('\n'),
    ['Current checks', ...steps.map((step) => `${step.outcome}: ${step.what}. ${step.say}`)].join('\n'),
    ['What to do', ...todo.flatMap((one) => [one.say, ...(one.command ? [`  ${one.command}`] : [])])].join('\n'),
  ].join('\n\n');
}
