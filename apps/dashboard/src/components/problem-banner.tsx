import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { Alarm } from '../data/api-types.js';
import { outage, reconnect, updateError } from '../data/live-stream.js';
import { overview } from '../data/overview.js';
import { link } from '../data/router.js';
import { unreachableNodes } from '../data/unreachable-nodes.js';
import { clockTime, duration } from '../format.js';
import { ServerCommand } from './copyable-command.js';
import { nowMs } from './current-time.js';
import { describeUnreachable } from './node-name.js';

/** While an update error persists, the server repeats it at least this often. */
const FAILURE_MS = 6000;

/** The banner of current problems and their remedies, most severe first. Minor problems appear only on the overview. */
export function Problems({ all = false }: { all?: boolean }): JSX.Element | null {
  const broken = outage.value;
  const failed =
    !broken && updateError.value && nowMs.value - updateError.value.atMs < FAILURE_MS ? updateError.value : undefined;
  const problems = (overview.value?.alarms ?? []).filter(({ severity }) => all || severity === 'critical');
  const unreachable = describeUnreachable(unreachableNodes.value);
  if (!broken && !failed && !unreachable && problems.length === 0) return null;
  return (
    <section class="problems" aria-label="Problems">
      {broken && (
        <div class="problem soft">
          <span class="st wait" />
          <p>
            <b>This data is {duration(nowMs.value - broken.sinceMs)} old.</b>{' '}
            <span class="more">{broken.reason} Reconnecting automatically.</span>
          </p>
          <button type="button" class="plain" onClick={reconnect}>
            Retry now
          </button>
        </div>
      )}
      {failed && (
        <div class="problem soft">
          <span class="st wait" />
          <p>
            <b>Part of this page is out of date.</b> <span class="more">{failed.reason}</span>
          </p>
        </div>
      )}
      {unreachable && (
        <div class="problem soft">
          <span class="st wait" />
          <p>
            <b>{unreachable}</b> The clients, sessions and events there are unknown, so lists and counts may be
            incomplete.
          </p>
        </div>
      )}
      {problems.map((problem) => (
        <ProblemLine key={problem.id} problem={problem} />
      ))}
    </section>
  );
}

function ProblemLine({ problem }: { problem: Alarm }): JSX.Element {
  const { severity, message, activeSince, oneTimeEventAt, details, recommendations, clientId } = problem;
  const since = activeSince === undefined ? '' : ` since ${clockTime(activeSince, nowMs.value)}`;
  const at = oneTimeEventAt === undefined ? '' : `, at ${clockTime(oneTimeEventAt, nowMs.value)}`;
  const [isOpen, setOpen] = useState(false);
  return (
    <div class={`problem${severity === 'critical' ? '' : ' minor'}`}>
      <span class="st lost" />
      <p>
        <b>
          {message}
          {since || at}.
        </b>{' '}
        <span class="more">{details}</span>
      </p>
      <span class="row">
        {clientId !== undefined && <a href={link('why', { client: clientId })}>Troubleshoot</a>}
        {problem.id === 'silent-topics' && <a href={link('watch')}>Show topics</a>}
        {recommendations.length > 0 && (
          <button type="button" class="plain" aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
            What to do
          </button>
        )}
      </span>
      {isOpen && (
        <ol>
          {recommendations.map((step) => (
            <li key={step.message}>
              <div>
                {step.message}
                {step.command && <ServerCommand text={step.command} />}
              </div>
            </li>
          ))}
        </ol>
      )}
    </div>
  );
}
