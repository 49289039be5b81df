import type { JSX } from 'preact';
import { Confirm } from '../components/confirm-button.js';
import { ErrorText } from '../components/error-text.js';
import { withHost } from '../components/node-name.js';
import { NameLink } from '../components/truncated-name.js';
import { change, dryRun } from '../data/api-client.js';
import type { SilentTopicList } from '../data/api-types.js';
import { hasRole } from '../data/login-state.js';
import { link } from '../data/router.js';
import { useWholeList } from '../data/use-polling.js';
import { plural, truncateMiddle } from '../format.js';
import { WatchedTopics } from './watched-topics.js';

function useSilentTopics() {
  const { data, error, refetch } = useWholeList<SilentTopicList>('/silent-topics', 3_000);
  const button = (action: 'forget' | 'resume', topicFilter: string): JSX.Element | false =>
    hasRole('operate') &&
    (action === 'forget' ? (
      <Confirm
        label="Forget…"
        isPlain
        preview={() => dryRun('DELETE', '/watched-topics', { topicFilter })}
        verb="Forget"
        act={(_, preview) =>
          change('DELETE', '/watched-topics', { topicFilter, ...preview?.confirmWith }).finally(refetch)
        }
      />
    ) : (
      <Confirm
        label="Resume…"
        isPlain
        question="Its limit is learned again from its next messages."
        verb="Resume"
        act={() => change('POST', '/watched-topics/resume', { topicFilter }).finally(refetch)}
      />
    ));
  return { data, error, button };
}

/** The alarm or dismissal of a topic, or the number of silent topics in a branch. */
export function TopicSilence({ name }: { name: string }): JSX.Element | null {
  const { data, button } = useSilentTopics();
  const rows =
    data?.items.flatMap(({ publisherClientId: clientId, topics }) => topics.map((row) => ({ ...row, clientId }))) ?? [];
  const own = rows.find(({ topic }) => topic === name);
  const below = rows.filter(({ topic }) => topic.startsWith(`${name}/`)).length;
  const isForgotten = data?.forgottenTopics?.includes(name);
  if (own === undefined && !isForgotten && below === 0) return null;
  return (
    <div class="silence of-topic">
      {own && (
        <section aria-label="Alarm">
          <div class="row">
            <div>
              <p class="st lost lost-t">This topic has been {own.message}</p>
              <p>
                Last published {new Date(own.lastPublishedAt).toLocaleString()} by{' '}
                {own.clientId === undefined ? (
                  'the HTTP API or a plug-in'
                ) : (
                  <a href={link('clients', { id: own.clientId })}>
                    <bdi>{truncateMiddle(own.clientId, 100)}</bdi>
                  </a>
                )}
              </p>
            </div>
            {button('forget', name)}
          </div>
        </section>
      )}
      {isForgotten && (
        <section>
          <div class="row">
            <div>This topic was forgotten, so it raises no alarm when it stops.</div>
            {button('resume', name)}
          </div>
        </section>
      )}
      {below > 0 && (
        <p class="st lost">
          <a href={link('watch')}>{plural(below, 'silent topic')} in this branch</a>
        </p>
      )}
    </div>
  );
}

export function SilentTopics(): JSX.Element {
  const { data, error, button } = useSilentTopics();
  const unreachable = (data?.unreachableNodes ?? []).map(
    ({ nodeId, reason }) => `Node ${withHost(nodeId)} did not respond: ${reason}`,
  );
  return (
    <div class="silence">
      <h1>{data?.message ?? 'Silent topics'}</h1>
      <p class="dim">
        A topic is silent after twice its longest gap of the last seven days, or after the time set in{' '}
        <code>mqtt.topics.watch</code>. A bridge can forward the alarms with <code>out = ["$silent/#"]</code>.
      </p>
      <ErrorText error={error} />
      {data?.items.map(({ publisherClientId: clientId, topicCount, topics }) => (
        <section key={topics[0]?.topic}>
          <div class="title">
            <h2>
              {clientId === undefined ? (
                'The HTTP API or a plug-in'
              ) : (
                <NameLink text={clientId} href={link('clients', { id: clientId })} />
              )}
            </h2>
            <span class="st lost lost-t">{plural(topicCount, 'silent topic')}</span>
          </div>
          {topics.map(({ topic, message }) => (
            <div key={topic} class="row">
              <b>{topicLink(topic)}</b>
              <span>{message}</span>
              {button('forget', topic)}
            </div>
          ))}
        </section>
      ))}
      {data?.forgottenTopics?.[0] !== undefined && (
        <section>
          <div class="title">
            <h2>Forgotten topics</h2>
            <span class="dim">not watched</span>
          </div>
          {data.forgottenTopics.map((topic) => (
            <div key={topic} class="row">
              <b>{topicLink(topic)}</b>
              {button('resume', topic)}
            </div>
          ))}
        </section>
      )}
      {[...unreachable, ...(data?.notes ?? [])].map((note) => (
        <p key={note} class="after">
          {note}
        </p>
      ))}
      {data && data.state !== 'off' && <WatchedTopics />}
    </div>
  );
}

const topicLink = (name: string): JSX.Element => <NameLink text={name} href={link('topics', { name })} />;
