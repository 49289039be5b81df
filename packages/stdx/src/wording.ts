// Counts and lists in messages. They do without Intl, whose first use loads ICU data, which would slow every command.

/** 24857 → "24,857". */
export const formatInteger = (value: number): string => String(Math.round(value)).replace(/\B(?=(\d{3})+$)/g, ',');

/** "1 message", "1,200 messages". */
export const plural = (count: number, one: string, many = `${one}s`): string =>
  `${formatInteger(count)} ${count === 1 ? one : many}`;

/** "a", "a and b", "a, b and c". */
export const formatList = (items: readonly (string | number)[], conjunction: 'and' | 'or' = 'and'): string =>
  items.length < 2 ? items.join('') : `${items.slice(0, -1).join(', ')} ${conjunction} ${items.at(-1)}`;

/** "no nodes", "node 1", "nodes 1, 2 and 3". */
export const nodeList = (ids: readonly number[], noun: 'node' | 'Node' = 'node'): string =>
  ids.length === 0 ? 'no nodes' : `${noun}${ids.length === 1 ? '' : 's'} ${formatList(ids)}`;
