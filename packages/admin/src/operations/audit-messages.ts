// The descriptions of changes in the audit log. Each is a sentence without a subject.

export const stoppedNode = (node: number): string => `stopped node ${node}`;
