import type { JSX } from 'preact';
import type { ClientSummary } from '../data/api-types.js';
import { describeClientState } from '../format.js';

/** The state of a client, as an icon and a label. The normal state, connected, has no icon. */
export function State({
  client,
}: {
  client: Pick<ClientSummary, 'deliveryState' | 'queuedMessages' | 'queuedMessagesIsExact' | 'isThrottled'>;
}): JSX.Element {
  if (client.deliveryState === 'caughtUp')
    return client.isThrottled ? <span class="st wait wait-t">throttled</span> : <span class="dim">connected</span>;
  const color = client.deliveryState === 'droppingMessages' ? 'lost' : 'wait';
  return (
    <span class={`st ${color} ${color}-t`}>
      {describeClientState(client)}
      {client.isThrottled && ', throttled'}
    </span>
  );
}
