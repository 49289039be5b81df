const NAME = /^(?!\.{1,2}$)[\w.-]{1,249}$/;

/** A topic name may contain only letters, digits, `.`, `_` and `-`. */
export const isTopicName = (name: string): boolean => NAME.test(name);
