// Validates Kafka topic names, which may contain only letters, digits, `.`, `_` and `-`.

const NAME = /^(?!\.{1,2}$)[\w.-]{1,249}$/;
const PLACEHOLDER = /\$\{\d+\}/g;

export const isTopicName = (name: string): boolean => NAME.test(name);

/** Whether a route destination is a valid topic name once its placeholders are filled. */
export const mayBeTopicName = (name: string): boolean => isTopicName(name.replace(PLACEHOLDER, 'x'));

/** Returns the names without placeholders, which are known before any message arrives. */
export const literalNames = (names: readonly string[]): string[] => names.filter(isTopicName);
