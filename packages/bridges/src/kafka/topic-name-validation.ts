// Validates the destinations of routes as Kafka topic names.

import { isTopicName } from '@robustmq/kafka-wire';

const PLACEHOLDER = /\$\{\d+\}/g;

/** Whether a route destination is a valid topic name once its placeholders are filled. */
export const mayBeTopicName = (name: string): boolean => isTopicName(name.replace(PLACEHOLDER, 'x'));

/** Returns the names without placeholders, which are known before any message arrives. */
export const literalNames = (names: readonly string[]): string[] => names.filter(isTopicName);
