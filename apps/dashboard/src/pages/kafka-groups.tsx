import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { Confirm } from '../components/confirm-button.js';
import { type Column, DataTable } from '../components/data-table.js';
import { ErrorText } from '../components/error-text.js';
import { fieldValue, Input, Select, TimeInput } from '../components/submit-form.js';
import { Name } from '../components/truncated-name.js';
import { change, dryRun } from '../data/api-client.js';
import type { KafkaGroup, KafkaGroupList } from '../data/api-types.js';
import { hasRole } from '../data/login-state.js';
import { link, route } from '../data/router.js';
import { useWholeList } from '../data/use-polling.js';
import { duration, truncateMiddle } from '../format.js';

const PATH = '/kafka/groups/{groupId}';
const TARGETS = { earliest: 'Oldest message', latest: 'End of the stream', time: 'A time', offset: 'An offset' };

type Partition = KafkaGroup['partitions'][number];

const streamsOf = ({ partitions }: KafkaGroup): string[] => [...new Set(partitions.map(({ stream }) => stream))];

function describeLag({ lagSeconds }: Pick<Partition, 'lagSeconds'>): string {
  if (lagSeconds === undefined) return '–';
  return lagSeconds === 0 ? 'none' : duration(Math.max(1, lagSeconds) * 1000);
}

/** Renders nothing unless a node has a Kafka listener. */
export function KafkaGroups(): JSX.Element | null {
  const { data, error, refetch } = useWholeList<KafkaGroupList>('/kafka/groups', 3000);
  if (!data?.enabled) return null;
  const { query } = route.value;
  const chosen = data.items.find(({ groupId }) => groupId === query.get('group'));
  const columns: Column<KafkaGroup>[] = [
    {
      name: 'Group',
      cell: ({ groupId: group }) => (
        <a
          href={link('streams', { ...Object.fromEntries(query), group })}
          aria-current={group === chosen?.groupId ? 'true' : undefined}
        >
          <bdi title={group}>{truncateMiddle(group, 36)}</bdi>
        </a>
      ),
    },
    { name: 'Streams', cell: (group) => streamsOf(group).join(', ') || '–' },
    { name: 'Members', isNumeric: true, cell: ({ members }) => members.length },
    { name: 'Lag', isNumeric: true, cell: describeLag },
  ];
  return (
    <>
      <section>
        <div class="title">
          <h2>Kafka consumer groups</h2>
        </div>
        <ErrorText error={error} />
        {data.items.length === 0 && <p class="dim">There are no consumer groups.</p>}
        <DataTable columns={columns} items={data.items} keyOf={({ groupId }) => groupId} />
        {data.items.flatMap(({ groupId, warnings = [] }) =>
          warnings.map((warning) => (
            <p key={`${groupId} ${warning}`} class="after">
              <Name text={groupId} />: {warning}
            </p>
          )),
        )}
      </section>
      {query.has('group') && !chosen && <p class="after">There is no consumer group “{query.get('group')}”.</p>}
      {chosen && <GroupDetail key={chosen.groupId} group={chosen} onChanged={refetch} />}
    </>
  );
}

function GroupDetail({ group, onChanged }: { group: KafkaGroup; onChanged: () => void }): JSX.Element {
  const { groupId, members, partitions } = group;
  const memberOf = (partition: Partition) => {
    const member = members.find(({ memberId }) => memberId === partition.memberId);
    return member ? <Name text={`${member.instanceId ?? member.clientId} at ${member.host}`} /> : '–';
  };
  const columns: Column<Partition>[] = [
    { name: 'Partition', cell: ({ stream, partition }) => `${stream} ${partition}` },
    { name: 'Member', cell: memberOf },
    { name: 'Committed offset', isNumeric: true, cell: ({ committedOffset }) => committedOffset ?? '–' },
    { name: 'End offset', isNumeric: true, cell: ({ endOffset }) => endOffset ?? '–' },
    { name: 'Lag', isNumeric: true, cell: describeLag },
  ];
  return (
    <section>
      <div class="title">
        <h2>
          Group <bdi>{truncateMiddle(groupId, 28)}</bdi>
        </h2>
      </div>
      <DataTable columns={columns} items={partitions} keyOf={({ stream, partition }) => `${stream} ${partition}`} />
      {hasRole('operate') &&
        (members.length > 0 ? (
          <p class="dim after">To reset or delete the group, stop its consumers.</p>
        ) : (
          <>
            {partitions.length > 0 && <ResetForm group={group} onChanged={onChanged} />}
            <div class="after">
              <Confirm
                label="Delete…"
                preview={() => dryRun('DELETE', PATH, { groupId })}
                verb="Delete group"
                isDestructive
                act={() => change('DELETE', PATH, { groupId }).finally(onChanged)}
              />
            </div>
          </>
        ))}
    </section>
  );
}

function ResetForm({ group, onChanged }: { group: KafkaGroup; onChanged: () => void }): JSX.Element {
  const streams = streamsOf(group);
  const [fields, setFields] = useState({ stream: streams[0], target: 'earliest', value: '' });
  const { stream, target, value } = fields;
  const read = (form: FormData) => ({
    stream: fieldValue(form, 'stream'),
    target: fieldValue(form, 'target') ?? '',
    value: fieldValue(form, fieldValue(form, 'target') ?? '') ?? '',
  });
  const hasValue = target === 'time' || target === 'offset';
  const to = !hasValue ? target : target === 'time' ? new Date(value).toJSON() : Number(value);
  const input = { groupId: group.groupId, stream, to };
  return (
    <div class="after">
      <form
        class="change"
        onInput={({ currentTarget }) => setFields(read(new FormData(currentTarget)))}
        onSubmit={(event) => event.preventDefault()}
      >
        <div class="row">
          <Select label="Stream" name="stream" choices={streams.map((name) => [name, name])} />
          <Select label="Reset to" name="target" choices={Object.entries(TARGETS)} />
          {target === 'time' && <TimeInput />}
          {target === 'offset' && <Input label="New offset" name="offset" type="number" min={0} />}
        </div>
      </form>
      {(!hasValue || value !== '') && (
        <div class="after">
          <Confirm
            label="Reset…"
            preview={() => dryRun('POST', `${PATH}/reset`, input)}
            verb="Reset offsets"
            isDestructive
            act={() => change('POST', `${PATH}/reset`, input).finally(onChanged)}
          />
        </div>
      )}
    </div>
  );
}
