interface Printing<Item> {
  readonly json: boolean | undefined;
  readonly inWords: (item: Item) => string;
  readonly print: (text: string) => unknown;
}

/** Prints a list as JSON, or as one line per item. */
export function printList<Item>(items: readonly Item[], { json, inWords, print }: Printing<Item>): void {
  if (json) print(JSON.stringify(items, undefined, 2));
  else for (const item of items) print(inWords(item));
}
