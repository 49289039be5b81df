import { printToml } from './print-config.js';
import { allSettings, type Setting } from './schema-key-tree.js';

/** Generates docs/reference/configuration.md from the schema. */
export function configurationReference(): string {
  const lines: string[] = [INTRODUCTION];
  let table: string | undefined;
  for (const setting of allSettings()) {
    const above = setting.path.slice(0, -1).join('.');
    if (above !== table) lines.push('', `## ${above === '' ? 'Top level' : `[${above}]`}`, '', ...TABLE_HEAD);
    table = above;
    lines.push(rowOf(setting));
  }
  return `${lines.join('\n')}\n`;
}

const TABLE_HEAD = ['| Setting | Description | Values | Default |', '|---|---|---|---|'];

const INTRODUCTION = `# Settings

<!-- Written from packages/node-runtime/src/config/schema.ts by scripts/reference.mjs. Do not edit. -->

For the syntax and the most common settings, see [Configuration](../configure.md).`;

function rowOf(setting: Setting): string {
  const cells = [`\`${setting.path.join('.')}\``, setting.description, typeText(setting), defaultText(setting)];
  return `| ${cells.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |`;
}

function typeText(setting: Setting): string {
  return setting.word === undefined ? valuesText(setting) : `${valuesText(setting)}, or \`${setting.word}\``;
}

function valuesText({ kind, choices, isFractional, minimum, maximum }: Setting): string {
  const choice = choices?.map((one) => `\`${one}\``).join(', ');
  if (kind === 'list') return choice ? `list of ${choice}` : 'list';
  if (choice) return `one of ${choice}`;
  if (kind !== 'number') return kind;
  const number = isFractional ? 'number' : 'whole number';
  if (minimum === undefined && maximum === undefined) return number;
  if (maximum === undefined) return `${number} from ${minimum}`;
  return `${number} from ${minimum} to ${maximum}`;
}

function defaultText(setting: Setting): string {
  if (setting.defaultText !== undefined) return setting.defaultText;
  return setting.default === undefined ? 'none' : `\`${printToml(setting.default)}\``;
}
