// The descriptions of changes in the audit log. Each is a sentence without a subject.

import type { Ban, UserRole } from '@robustmq/mqtt-broker/access';

export const passwordSet = (name: string, role?: UserRole | 'none'): string =>
  `set the password of the user ${name}${withRole(role)}`;

export const roleSet = (name: string, role: UserRole | 'none'): string => `changed the user ${name}${withRole(role)}`;

const withRole = (role: UserRole | 'none' | undefined): string =>
  role === undefined ? '' : role === 'none' ? ', who no longer has a role' : `, who has the role ${role}`;

export const userRemoved = (name: string): string => `removed the user ${name}`;

export const rulesSet = (name: string, rules: readonly string[]): string =>
  `set the rule set ${name}: ${rules.length === 0 ? 'none' : rules.join('; ')}`;

export const rulesRemoved = (name: string): string => `removed the rule set ${name}`;

export const banAdded = ({ kind, value }: Pick<Ban, 'kind' | 'value'>): string => `banned the ${kind} ${value}`;

export const banRemoved = ({ kind, value }: Pick<Ban, 'kind' | 'value'>): string =>
  `removed the ban of the ${kind} ${value}`;

export const nodeCommandSent = ({ node, does }: { readonly node: number; readonly does: 'drain' | 'serve' }): string =>
  does === 'drain' ? `drained node ${node}` : `returned node ${node} to service`;

export const clientDisconnected = ({ id, session }: { readonly id: string; readonly session: boolean }): string =>
  session ? `deleted the session of the client ${id}` : `disconnected the client ${id}`;

export const rewindRequested = ({ id, from, stream }: { id: string; from: string; stream?: string | undefined }) =>
  `requested a rewind of the client ${id} from ${from}${stream === undefined ? '' : ` in the stream ${stream}`}`;

export const traceStarted = ({ of, value }: { readonly of: string; readonly value: string }): string =>
  `started a trace of the ${of} ${value}`;
