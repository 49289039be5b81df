interface PrintOptions<Item> {
  readonly json: boolean | undefined;
  readonly format: (item: Item) => string;
  readonly print: (text: string) => unknown;
}

/** Prints a list as JSON, or as one line per item. */
export function printList<Item>(items: readonly Item[], { json, format, print }: PrintOptions<Item>): void {
  if (json) print(JSON.stringify(items, undefined, 2));
  else for (const item of items) print(format(item));
}
