// Parses the topics of Sparkplug B [Sparkplug 3.0, 4.1].

import { NAME_LENGTH_MAX, Refusal } from './bounds.js';
import type { SparkplugEvent } from './sparkplug-metric.js';

const TOPIC = /^spBv1\.0\/([^/]+)\/(([ND])(BIRTH|DATA|DEATH|CMD))\/([^/]+)(?:\/([^/]+))?$/;
const STATE = /^spBv1\.0\/STATE\/[^/]+$/;

export interface SparkplugTopic {
  readonly group: string;
  readonly node: string;
  readonly device: string | null;
  readonly event: SparkplugEvent;
  readonly kind: 'BIRTH' | 'DATA' | 'DEATH';
  /** Identifies the edge node or device whose birth defines the message's metrics. */
  readonly owner: string;
  /** The `owner` of the edge node. */
  readonly nodeOwner: string;
}

/** Returns undefined for commands and for the state of a host application, which are no readings. Throws a Refusal. */
export function parseTopic(topic: string): SparkplugTopic | undefined {
  if (topic.length > NAME_LENGTH_MAX)
    throw new Refusal(`the topic is longer than ${NAME_LENGTH_MAX} characters: shorten its ids`);
  const [, group = '', event, level, kind, node = '', device = null] = TOPIC.exec(topic) ?? [];
  if (level !== (device === null ? 'N' : 'D')) {
    if (STATE.test(topic)) return undefined;
    throw new Refusal('the topic is not one of Sparkplug B: publish other messages outside spBv1.0/');
  }
  if (kind === 'CMD') return undefined;
  const nodeOwner = `${group}/${node}`;
  const owner = device === null ? nodeOwner : `${nodeOwner}/${device}`;
  return { group, node, device, event, kind, owner, nodeOwner } as SparkplugTopic;
}
