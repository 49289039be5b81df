import * as z from 'zod';
import { ALL_ITEMS, type UnreachableNode } from '../api-schemas/common-fields.js';
import { type Context, defineOperation, type Needs, type Operation } from './operation.js';
import { requireItem } from './operation-error.js';

type ListOf<Item> = z.ZodType<{ items: Item[]; unreachableNodes?: UnreachableNode[] }>;

/**
 * Defines the operation that returns one item of a list, at `PATH/{field}`. The item has the values of all fields of
 * `input`.
 */
export function itemOperation<Level extends Needs, Input extends z.ZodObject, Output extends z.ZodType<object>>(
  list: Operation<Level, z.ZodType, ListOf<z.output<Output>>>,
  {
    noun,
    input,
    output,
    find,
  }: {
    readonly noun: string;
    readonly input: Input;
    readonly output: Output;
    /** Reads the item without the list. */
    readonly find?: (id: z.output<Input>, context: Context<Level>) => Promise<z.output<Output> | undefined>;
  },
): Operation<Level, Input, Output> {
  const segments = Object.keys(input.shape).map((field) => `{${field}}`);
  return defineOperation<Level, Input, Output>({
    summary: `Returns one ${noun}`,
    method: 'GET',
    path: [list.path, ...segments].join('/'),
    role: list.role,
    needs: list.needs,
    hasRevision: output instanceof z.ZodObject && 'revision' in output.shape,
    input,
    output,
    run: async (id, context) => {
      const description = `${noun} ${Object.values(id).join(' ')}`;
      if (find !== undefined) return requireItem(await find(id, context), description);
      const { items, unreachableNodes } = await list.run(ALL_ITEMS, context);
      const found = items.find((item) =>
        Object.entries(id).every(([field, value]) => Reflect.get(item, field) === value),
      );
      return requireItem(found, description, unreachableNodes);
    },
  });
}
