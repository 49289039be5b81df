import type { JSX, TargetedSubmitEvent } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { Command, CopyButton } from '../components/copyable-command.js';
import { EventLog } from '../components/event-log.js';
import { Problems } from '../components/problem-banner.js';
import { post } from '../data/api-client.js';
import type { ToDo, Why as WhyAnswer, WhyRequest, WhyStep } from '../data/api-types.js';
import { recentEvents } from '../data/events.js';
import { want } from '../data/live-stream.js';
import { may } from '../data/login.js';
import { go, link, place } from '../data/router.js';
import { clockTime } from '../format.js';
import { EventTable } from './events.js';

const DOES = [
  ['get', 'get'],
  ['publish', 'publish to'],
  ['subscribe', 'subscribe to'],
  ['connect', 'connect'],
] as const;
type Does = (typeof DOES)[number][0];

const doesOf = (text: string | null): Does => DOES.find(([does]) => does === text)?.[0] ?? 'get';

interface Question {
  readonly client: string;
  readonly does: Does;
  readonly topic: string;
}

/** The troubleshooting page: explains why a client cannot receive, publish, subscribe or connect. */
export function Why(): JSX.Element {
  const { query } = place.value;
  const question: Question = {
    client: query.get('client') ?? '',
    does: doesOf(query.get('does')),
    topic: query.get('topic') ?? '',
  };
  const isAsked = question.client !== '' || question.topic !== '';
  useEffect(() => want({ parts: isAsked ? [] : ['events'] }), [isAsked]);
  return (
    <>
      <Problems />
      <h1 class="unseen">Why did a message not arrive?</h1>
      <Ask key={query.toString()} question={question} />
      {isAsked ? (
        <Answer key={`answer to ${query}`} question={question} />
      ) : (
        <>
          <p>Each node remembers what it dropped, refused and closed. Nothing has to be switched on before.</p>
          {may('operate') && (
            <p>
              To see each packet of a client, begin a <a href={link('traces')}>trace</a>.
            </p>
          )}
          <RecentTrouble />
        </>
      )}
    </>
  );
}

/** Recently dropped and refused requests, each with a link to its diagnosis. */
function RecentTrouble(): JSX.Element | null {
  const events = recentEvents.value?.filter(({ kind }) => kind === 'dropped' || kind === 'refused') ?? [];
  if (events.length === 0) return null;
  return (
    <section>
      <h2>Recently dropped or refused</h2>
      <EventTable events={events.slice(0, 10)} />
    </section>
  );
}

function Ask({ question }: { question: Question }): JSX.Element {
  const [does, setDoes] = useState<Does>(question.does);
  const submit = (event: TargetedSubmitEvent<HTMLFormElement>): void => {
    event.preventDefault();
    const form = new FormData(event.currentTarget);
    const given = (name: string): string | undefined => String(form.get(name) ?? '').trim() || undefined;
    go('why', { client: given('client'), does, topic: given('topic') });
  };
  return (
    <form class="ask" onSubmit={submit}>
      <span>Why does</span>
      <input name="client" aria-label="Client" placeholder="a client" defaultValue={question.client} {...PLAIN} />
      <span>not</span>
      <select
        aria-label="What it does not"
        value={does}
        onChange={(event) => setDoes(doesOf(event.currentTarget.value))}
      >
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
        Ask
      </button>
    </form>
  );
}

/** These inputs contain identifiers, which the browser must not autocorrect. */
const PLAIN = { autocomplete: 'off', spellcheck: false, dir: 'auto' } as const;

function Answer({ question }: { question: Question }): JSX.Element | null {
  const [answer, setAnswer] = useState<WhyAnswer>();
  const [error, setError] = useState<string>();
  const [askedMs] = useState(Date.now);
  const { client, does, topic } = question;
  useEffect(() => {
    const request: WhyRequest = { does, ...(client && { client }), ...(topic && does !== 'connect' && { topic }) };
    post<WhyAnswer>('/why', request).then(setAnswer, (failed: Error) => setError(failed.message));
  }, [client, does, topic]);
  if (error) return <p class="lost-t">{error}</p>;
  if (!answer) return null;
  const silent = answer.missing.map(({ node }) => `node ${node}`).join(', ');
  return (
    <>
      <p class="verdict" role="status">
        {answer.say}
      </p>
      <div class="row">
        <CopyButton text={() => asText(answer)} label="Copy the answer as text" />
        <span class="dim">
          Asked at {clockTime(askedMs)}. {silent ? `Without ${silent}.` : 'All nodes answered.'}
        </span>
      </div>
      <div class="parts">
        <section class="part">
          <h2>What happened</h2>
          <div>
            {answer.happened.length > 0 ? (
              <EventLog events={answer.happened} />
            ) : (
              <p>{nothingSince(answer.completeSinceMs, askedMs)}</p>
            )}
          </div>
        </section>
        <section class="part">
          <h2>What would happen now</h2>
          <Steps steps={answer.steps} />
        </section>
        <section class="part">
          <h2>What to do</h2>
          <div>
            {answer.todo.length > 0 ? (
              answer.todo.map((todo) => <Todo key={todo.say} todo={todo} />)
            ) : (
              <p>Nothing here.</p>
            )}
          </div>
        </section>
      </div>
    </>
  );
}

const HOUR_MS = 3_600_000;

/** The diagnosis covers the last hour, or less if the nodes have no older events. */
function nothingSince(sinceMs: number | undefined, askedMs: number): string {
  if (sinceMs === undefined) return 'The nodes have no event of a drop or a refusal.';
  if (sinceMs < askedMs - HOUR_MS) return 'Nothing was dropped or refused in the last hour.';
  return `Nothing was dropped or refused since ${clockTime(sinceMs, askedMs)}. Earlier events may be gone.`;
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
    ['What happened', ...happened.map((event) => `${clockTime(event.lastMs)} ${event.say}`)].join('\n'),
    ['What would happen now', ...steps.map((step) => `${step.outcome}: ${step.what}. ${step.say}`)].join('\n'),
    ['What to do', ...todo.flatMap((one) => [one.say, ...(one.command ? [`  ${one.command}`] : [])])].join('\n'),
  ].join('\n\n');
}
