// The settings file that an import generates, and the files that it refers to.

import { basename, join } from 'node:path';
import { publicName, publicValue } from '@robustmq/node-runtime';
import { printable } from './report.js';

/** A file that the import writes to its own directory. */
interface GeneratedFile {
  readonly name: string;
}

export type Value = string | number | boolean | GeneratedFile | readonly Value[];

interface Table {
  readonly values: Map<string, Value>;
  /** If set, the table is written as a comment, under this explanation. */
  disabledBecause?: string;
}

export class Settings {
  /** By name. The top level has the empty name. */
  readonly tables = new Map<string, Table>([['', { values: new Map() }]]);
  /** The content of the generated files, by name. */
  readonly files = new Map<string, Buffer>();

  table(name: string): Table {
    const table = this.tables.get(name) ?? { values: new Map() };
    this.tables.set(name, table);
    return table;
  }

  /** Sets a dotted key, unless the value is undefined. A number whose key ends with a unit is written with that unit. */
  set(key: string, value: Value | undefined): void {
    const dot = key.lastIndexOf('.');
    if (value !== undefined)
      this.table(key.slice(0, Math.max(dot, 0))).values.set(publicName(key.slice(dot + 1)), publicValue(key, value));
  }

  addFile(path: string, content: Buffer): GeneratedFile {
    for (let count = 1; ; count++) {
      const name = count === 1 ? basename(path) : `${count}-${basename(path)}`;
      if (this.files.get(name)?.equals(content) === false) continue;
      this.files.set(name, content);
      return { name };
    }
  }

  /** `directory` holds the generated files. */
  toToml(directory: string, tables: Iterable<string> = this.tables.keys()): string {
    return Array.from(tables, (name) => {
      const { values, disabledBecause } = this.table(name);
      const lines = [
        ...(name === '' ? [] : [`[${name}]`]),
        ...Array.from(
          values,
          ([key, value]) => `${/^[\w-]+$/.test(key) ? key : format(key, directory)} = ${format(value, directory)}`,
        ),
      ].join('\n');
      return disabledBecause === undefined
        ? `${lines}\n`
        : `# Disabled: ${printable(disabledBecause)}\n${lines.replace(/(?<=^|\n)/g, '# ')}\n`;
    }).join('\n');
  }
}

function format(value: Value, directory: string): string {
  if (typeof value === 'string') {
    // If the value has double quotes or backslashes, prefer a TOML literal string, which needs no escapes. Otherwise
    // use a JSON string, which is valid TOML once DEL is escaped.
    return /^[^'\p{Cc}]*$/u.test(value) && /["\\]/.test(value) ? `'${value}'` : printable(JSON.stringify(value));
  }
  if (typeof value !== 'object') return String(value);
  if ('name' in value) return format(join(directory, value.name), directory);
  const items = value.map((item) => format(item, directory));
  return items.length < 2 ? `[${items.join('')}]` : `[\n${items.map((item) => `  ${item},\n`).join('')}]`;
}
