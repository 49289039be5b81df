import type { JSX } from 'preact';
import type { ClientRow, ClientState } from '../data/api-types.js';

const CLASSES: Readonly<Record<ClientState, string>> = { now: '', slow: 'wait', away: 'wait', losing: 'lost' };

/** The state of a client, as an icon and a label. The normal state, connected, has no icon. */
export function State({ client: { state, say } }: { client: ClientRow }): JSX.Element {
  if (state === 'now') return <span class="dim">connected</span>;
  return (
    <span class={`st ${CLASSES[state]} ${CLASSES[state]}-t`}>{say ?? (state === 'away' ? 'offline' : state)}</span>
  );
}
