// Parses dynamic-security.json, the file of Mosquitto's dynamic security plugin.

import { RuntimeError } from '@robustmq/node-runtime';
import * as z from 'zod';
import type { Source } from './report.js';

/** Mosquitto matches keys without regard to case. */
const object = <Shape extends z.ZodRawShape>(shape: Shape) =>
  z.preprocess(
    (value) =>
      typeof value === 'object' && value !== null && !Array.isArray(value)
        ? Object.fromEntries(
            Object.entries(value)
              .map(([key, field]) => [key.toLowerCase(), field] as const)
              .reverse(),
          )
        : value,
    z.object(shape),
  );

const text = z.string().refine((value) => !value.includes('\0') && !/\p{Cs}/u.test(value), 'is not valid text');
const name = text.min(1);
const list = <Item extends z.ZodType>(item: Item) => z.array(item).prefault([]);
const priority = z.number().prefault(-1);
const denied = z.boolean().prefault(false);
const roles = list(object({ rolename: name, priority }));

const schema = object({
  changeindex: z.number().optional(),
  anonymousgroup: text.optional(),
  defaultaclaccess: object({ publishclientsend: denied, publishclientreceive: denied, subscribe: denied }).optional(),
  clients: list(
    object({
      username: name,
      clientid: text.optional(),
      disabled: z.boolean().prefault(false),
      encoded_password: text.optional(),
      password: text.optional(),
      salt: text.optional(),
      iterations: z.number().optional(),
      roles,
    }),
  ),
  groups: list(object({ groupname: name, roles, clients: list(object({ username: name, priority })) })),
  roles: list(
    object({
      rolename: name,
      allowwildcardsubs: z.boolean().optional(),
      acls: list(object({ acltype: text.toLowerCase(), topic: text, priority: z.number().prefault(0), allow: denied })),
    }),
  ),
});

export type DynamicSecurity = z.infer<typeof schema> & {
  readonly file: string;
  /** Returns the line that defines a client or a role. */
  sourceOf(key: 'username' | 'rolename', name: string): Source;
};

/** Throws an error that never quotes the file, which contains password hashes. */
export function parseDynamicSecurity(json: string, file: string): DynamicSecurity {
  let tree: unknown;
  try {
    tree = JSON.parse(json);
  } catch {
    throw new RuntimeError('CONFIG_INVALID', `${file} is not valid JSON`);
  }
  const { data, error } = schema.safeParse(tree);
  if (data === undefined)
    throw new RuntimeError(
      'CONFIG_INVALID',
      `${file}: ${error.issues[0]?.path.join('.')}: ${error.issues[0]?.message}`,
    );
  // A name may occur several times. Mosquitto writes clients first and roles last. So a client is defined where its
  // name first occurs, and a role where its name last occurs.
  const numbers = new Map<string, number>();
  for (const [index, line] of json.split('\n').entries()) {
    for (const [, key, value] of line.matchAll(/"(username|rolename)"\s*:\s*("(?:[^"\\]|\\.)*")/g))
      if (key === 'rolename' || !numbers.has(`${key}${value}`)) numbers.set(`${key}${value}`, index + 1);
  }
  return { ...data, file, sourceOf: (key, name) => ({ file, number: numbers.get(key + JSON.stringify(name)) ?? 1 }) };
}
