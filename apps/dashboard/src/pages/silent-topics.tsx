import type { JSX } from 'preact';
import { Confirm } from '../components/confirm-button.js';
import { Command } from '../components/copyable-command.js';
import { Problems } from '../components/problem-banner.js';
import { Name } from '../components/truncated-name.js';
import { post } from '../data/api-client.js';
import type { SilentTopics as Answer, Done, SilentAlarm, SilentTopic } from '../data/api-types.js';
import { hasRole } from '../data/login-state.js';
import { link } from '../data/router.js';
import { usePolling } from '../data/use-polling.js';
import { duration, plural } from '../format.js';

const BRIDGE = '[bridges.alarms]\nurl = "https://alerts.example.com/hook"\nout = ["$silent/#"]';

export function SilentTopics(): JSX.Element {
  const { data, error, refetch } = usePolling<Answer>('/silent', 3_000);
  return (
    <div class="silence">
      <Problems />
      <h1>{data?.say ?? 'Silent topics'}</h1>
      <p class="dim">
        A topic is silent when no message arrives within its limit: twice its longest gap of the last seven days, or the
        time set in <code>mqtt.topics.watch</code>.
      </p>
      {error && <p class="lost-t">{error}</p>}
      {data?.items.map((alarm) => (
        <Alarm key={alarm.topics[0]?.topic} alarm={alarm} onChange={refetch} />
      ))}
      {data?.missing.map(({ node, reason }) => (
        <p key={node} class="after lost-t">
          Node {node} did not respond: {reason}
        </p>
      ))}
      {data?.notes.map((note) => (
        <p key={note} class="after">
          {note}
        </p>
      ))}
      {data && data.state !== 'off' && (
        <section>
          <h2>Forward the alarms</h2>
          <p>
            Each alarm is a retained message under <code>$silent/</code>. A bridge can forward it:
          </p>
          <Command text={BRIDGE} />
        </section>
      )}
    </div>
  );
}

function Alarm({ alarm, onChange }: { alarm: SilentAlarm; onChange: () => void }): JSX.Element {
  const { client, count, topics } = alarm;
  return (
    <section>
      <div class="title">
        <h2>
          {client === '' ? (
            'The HTTP API or a plug-in'
          ) : (
            <a href={link('clients', { id: client })}>
              <Name text={client} />
            </a>
          )}
        </h2>
        <span class="st lost lost-t">{plural(count, 'silent topic')}</span>
      </div>
      <table class="stack">
        <thead>
          <tr>
            <th scope="col">Topic</th>
            {['Silent for', 'Usual interval', 'Longest gap', 'Limit'].map((text) => (
              <th key={text} scope="col" class="num">
                {text}
              </th>
            ))}
            <th scope="col">
              <span class="unseen">Actions</span>
            </th>
          </tr>
        </thead>
        <tbody>
          {topics.map((row) => (
            <TopicLine key={row.topic} row={row} onChange={onChange} />
          ))}
        </tbody>
      </table>
    </section>
  );
}

function TopicLine({ row, onChange }: { row: SilentTopic; onChange: () => void }): JSX.Element {
  const { topic, silentMs, intervalMs, longestGapMs, limitMs, limitSource } = row;
  const forget = async (): Promise<string> => {
    const { say } = await post<Done>('/silent/forget', { filter: topic });
    onChange();
    return say;
  };
  return (
    <tr>
      <td>
        <a href={link('topics', { name: topic })}>
          <b>
            <Name text={topic} />
          </b>
        </a>
      </td>
      <td class="num" data-t="Silent for">
        <b class="lost-t">{duration(silentMs)}</b>
      </td>
      <td class="num" data-t="Usual interval">
        {gap(intervalMs)}
      </td>
      <td class="num" data-t="Longest gap">
        {gap(longestGapMs)}
      </td>
      <td class="num" data-t="Limit">
        {duration(limitMs)}, {limitSource}
      </td>
      <td class="num">
        {hasRole('operate') && (
          <Confirm
            label="Forget…"
            isPlain
            question="The alarm is cleared, and the learned interval is deleted."
            verb="Forget"
            act={forget}
          />
        )}
      </td>
    </tr>
  );
}

const gap = (ms: number | undefined): string => (!ms ? 'unknown' : ms < 1000 ? '<1 s' : duration(ms));
