// The names, aliases and data types that one birth defines.

import { createHash } from 'node:crypto';
import type { Metric } from '../gen/sparkplug/v1/payload.js';
import { Budget, NAME_LENGTH_MAX, Refusal } from './bounds.js';

export interface Definition {
  /** Includes the names of the templates around the metric. */
  readonly name: string;
  readonly datatype: number;
}

/** A birth that uses an alias or a name for two different metrics defines neither. */
export type Lookup = Definition | 'ambiguous' | undefined;

/** Measured on V8, with an alias: the object, two strings and two map entries. */
const DEFINITION_BYTES = 224;
const TABLE_BYTES = 640;

export const isSameDefinition = (a: Definition, b: Definition): boolean =>
  a.name === b.name && a.datatype === b.datatype;

/** `parent` is the name of the template around the metric, or empty. Throws a Refusal. */
export function fullNameOf(parent: string, name: string): string {
  const fullName = parent === '' ? name : `${parent}/${name}`;
  if (fullName.length <= NAME_LENGTH_MAX) return fullName;
  throw new Refusal(`the name of a metric is longer than ${NAME_LENGTH_MAX} characters: shorten it`);
}

/** Edge nodes may number the members of each template from the start, so an alias counts within its template. */
const aliasKeyOf = (parent: string, alias: string): string => (parent === '' ? alias : `${alias}/${parent}`);

export class BirthTable {
  /** Equal for births that define the same metrics, whatever their values. */
  readonly digest: string;
  /** The memory that the table takes. */
  readonly bytes: number;
  readonly #byName = new Map<string, Lookup>();
  readonly #byAlias = new Map<string, Lookup>();

  /** Throws a Refusal. */
  constructor(metrics: readonly Metric[]) {
    const texts: string[] = [];
    const names = new Budget();
    const add = (members: readonly Metric[], parent: string): void => {
      for (const { name: ownName, alias, datatype = 0, value } of members) {
        const template = value?.$case === 'templateValue' ? value.value : undefined;
        if (!ownName || template?.isDefinition) continue;
        const name = fullNameOf(parent, ownName);
        const aliasKey = alias === undefined ? '' : aliasKeyOf(parent, alias);
        names.addBytes(name.length + aliasKey.length);
        const definition = { name, datatype };
        define(this.#byName, name, definition);
        if (alias !== undefined) define(this.#byAlias, aliasKey, definition);
        texts.push(`${datatype},${name.length},${aliasKey.length},${name}${aliasKey}`);
        if (template !== undefined) add(template.metrics, name);
      }
    };
    add(metrics, '');
    this.digest = createHash('sha256').update(texts.join('')).digest('base64');
    this.bytes = TABLE_BYTES + texts.length * DEFINITION_BYTES + 2 * names.bytes;
  }

  /** Finds a metric by its name if it has one, and otherwise by its alias. Throws a Refusal. */
  find({ name, alias }: Metric, parent: string): Lookup {
    if (name) return this.#byName.get(fullNameOf(parent, name));
    return alias === undefined ? undefined : this.#byAlias.get(aliasKeyOf(parent, alias));
  }
}

function define(map: Map<string, Lookup>, key: string, definition: Definition): void {
  const earlier = map.get(key);
  const isClear = earlier === undefined || (earlier !== 'ambiguous' && isSameDefinition(earlier, definition));
  map.set(key, isClear ? definition : 'ambiguous');
}
