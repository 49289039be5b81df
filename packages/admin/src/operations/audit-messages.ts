// The descriptions of changes in the audit log. Each is a sentence without a subject.

export const nodeCommandSent = ({ node, does }: { readonly node: number; readonly does: 'drain' | 'serve' }): string =>
  does === 'drain' ? `drained node ${node}` : `returned node ${node} to service`;

export const clientDisconnected = ({ id, session }: { readonly id: string; readonly session: boolean }): string =>
  session ? `deleted the session of the client ${id}` : `disconnected the client ${id}`;

export const rewindRequested = ({ id, from, stream }: { id: string; from: string; stream?: string | undefined }) =>
  `requested a rewind of the client ${id} from ${from}${stream === undefined ? '' : ` in the stream ${stream}`}`;

export const traceStarted = ({ of, value }: { readonly of: string; readonly value: string }): string =>
  `started a trace of the ${of} ${value}`;

export const stoppedNode = (node: number): string => `stopped node ${node}`;
