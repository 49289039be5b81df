import type { ComponentChildren, JSX } from 'preact';

export interface Column<Item> {
  /** Without a name, it is the column of actions. */
  readonly name?: string;
  readonly isNumeric?: boolean;
  readonly cell: (item: Item) => ComponentChildren;
}

interface DataTableProps<Item> {
  readonly columns: readonly Column<Item>[];
  readonly items: readonly Item[];
  readonly keyOf: (item: Item) => string | number;
}

/** A table. On a phone, each row becomes a block with its first cell as the title. Renders nothing without items. */
export function DataTable<Item>({ columns, items, keyOf }: DataTableProps<Item>): JSX.Element | null {
  if (items.length === 0) return null;
  const classOf = ({ name, isNumeric }: Column<Item>): string =>
    name === undefined ? 'actions' : isNumeric ? 'num' : '';
  return (
    <table class="stack data">
      <thead>
        <tr>
          {columns.map((column) => (
            <th key={column.name} scope="col" class={classOf(column)}>
              {column.name ?? <span class="unseen">Actions</span>}
            </th>
          ))}
        </tr>
      </thead>
      <tbody>
        {items.map((item) => (
          <tr key={keyOf(item)}>
            {columns.map((column, index) => (
              <td key={column.name} class={classOf(column)} data-t={index === 0 ? undefined : column.name}>
                {column.cell(item)}
              </td>
            ))}
          </tr>
        ))}
      </tbody>
    </table>
  );
}
