// The sentences that begin with a node. The API's errors have no field for their subject, so its clients can recognize
// one only by this beginning.

const NODE = 'Node ';

export const nodeSubject = (nodeId: number): string => `${NODE}${nodeId}`;

export const isAboutNode = (sentence: string): boolean => sentence.startsWith(NODE);

/** Puts the node before the text, unless that node has done so. */
export function attributedTo(nodeId: number, text: string): string {
  const prefix = `${nodeSubject(nodeId)}: `;
  return text.startsWith(prefix) ? text : prefix + text;
}
