// A route of /api/v1 that has its own logic, because no operation serves it yet.

import type { z } from 'zod';
import type { Caller } from '../../operations/operation.js';
import type { Exchange, Route } from '../route.js';

export type ApiRoute = Route;

export function route<Input extends z.ZodType, Output extends z.ZodType<object>>(
  definition: Pick<Route, 'method' | 'path' | 'role'> & {
    readonly about: string;
    readonly kind?: 'streams';
    readonly input: Input;
    readonly output: Output;
    readonly answer: (input: z.output<Input>, caller: Caller, exchange: Exchange) => Promise<z.output<Output>>;
    readonly changes?: (input: z.output<Input>) => string;
  },
): Route {
  const { about, kind, answer, changes, ...rest } = definition;
  const handle = async (input: z.output<Input>, exchange: Exchange) => {
    const output = await answer(input, exchange.caller, exchange);
    if (changes !== undefined) await exchange.audit(changes(input));
    return output;
  };
  return { ...rest, summary: about, isEventStream: kind === 'streams', handle };
}
