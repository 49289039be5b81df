// The descriptions of changes in the audit log. Each is a sentence without a subject.

export const nodeCommandSent = ({ node, does }: { readonly node: number; readonly does: 'drain' | 'serve' }): string =>
  does === 'drain' ? `drained node ${node}` : `returned node ${node} to service`;

export const stoppedNode = (node: number): string => `stopped node ${node}`;
