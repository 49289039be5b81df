import type { ComponentChildren, JSX } from 'preact';

export interface Column<Item> {
  /** Without a name, it is the column of actions. */
  readonly name?: string;
  readonly isNumeric?: boolean;
  readonly class?: string;
  /** Whether a phone shows the name beside each cell. By default, it does for all columns but the first. */
  readonly isLabelled?: boolean;
  readonly cell: (item: Item) => ComponentChildren;
}

interface DataTableProps<Item> {
  readonly columns: readonly Column<Item>[];
  readonly items: readonly Item[];
  readonly keyOf: (item: Item) => string | number;
  readonly class?: string;
  readonly rowClass?: (item: Item) => string;
}

/** A table. On a phone, each row becomes a block with its first cell as the title. Renders nothing without items. */
export function DataTable<Item>(props: DataTableProps<Item>): JSX.Element | null {
  const { columns, items, keyOf, rowClass } = props;
  if (items.length === 0) return null;
  const classOf = ({ name, isNumeric, class: own = '' }: Column<Item>): string =>
    name === undefined ? 'actions' : isNumeric ? 'num' : own;
  const labelOf = (column: Column<Item>, index: number) => ((column.isLabelled ?? index > 0) ? column.name : undefined);
  return (
    <table class={props.class ?? 'stack data'}>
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
          <tr key={keyOf(item)} class={rowClass?.(item)}>
            {columns.map((column, index) => (
              <td key={column.name} class={classOf(column)} data-t={labelOf(column, index)}>
                {column.cell(item)}
              </td>
            ))}
          </tr>
        ))}
      </tbody>
    </table>
  );
}
