// Converts the bridges in a mosquitto.conf to `[bridges.NAME]` tables. Every line that cannot be converted is reported
// in a comment.

import { BRIDGE_OPTIONS, type ImportedBridge, isBridgeOption } from './mosquitto-options.js';

const NAME_LENGTH_MAX = 32;

/** mosquitto.conf, or a file that it includes. */
export interface MosquittoFile {
  /** Omitted for mosquitto.conf itself. */
  readonly name?: string;
  readonly text: string;
}

export interface MosquittoImport {
  /** The tables and comments to add to the server configuration. */
  readonly toml: string;
  readonly bridges: number;
  /** The number of bridge lines that have a remark. */
  readonly remarks: number;
}

interface Draft extends ImportedBridge {
  /** The source lines, grouped by option and remark, so that each remark is printed once. */
  readonly remarks: Map<string, string[]>;
}

const PRESETS = [
  ['aws-iot', /\.iot\.[a-z0-9-]+\.amazonaws\.com(\.cn)?:\d+$/i],
  ['azure-event-grid', /\.ts\.eventgrid\.azure\.net:\d+$/i],
] as const;

/** Returns the `include_dir` directories of mosquitto.conf. Includes are not recursive. */
export const includedBy = (text: string): string[] =>
  [...text.matchAll(/^[ \t]*include_dir[ \t]+(.*?)\s*$/gm)].flatMap(([, directory]) => directory || []);

export function importMosquitto(files: readonly MosquittoFile[]): MosquittoImport {
  const bridges: Draft[] = [];
  /** Lines that do not belong to a bridge. */
  const others: string[] = [];
  for (const { name: file, text } of files) {
    let bridge: Draft | undefined; // a bridge does not span files
    for (const [index, line] of text.split(/\r?\n/).entries()) {
      const [, option = '', value = ''] = /^\s*(\S+)\s*(.*?)\s*$/.exec(line) ?? [];
      if (option === '' || option.startsWith('#') || option === 'include_dir') continue;
      const location = `${file === undefined ? '' : `${file} `}line ${index + 1}`;
      if (option === 'connection') {
        bridge = newBridge(value.replace(/\s+#.*/, ''), location, bridges);
        bridges.push(bridge);
      } else if (bridge === undefined || !isBridgeOption(option)) {
        others.push(`${location}: ${option}`);
      } else {
        const use = BRIDGE_OPTIONS.get(option);
        const remark = use === undefined ? 'is not supported' : use(value, bridge);
        const text = `${option}: ${remark}`;
        if (remark !== undefined) bridge.remarks.set(text, [...(bridge.remarks.get(text) ?? []), location]);
      }
    }
  }
  const settingsOfServer =
    others.length === 0
      ? []
      : [
          [
            '# Lines that do not belong to a bridge. See docs/mosquitto.md for their equivalents.',
            ...others.map(comment),
          ],
        ];
  return {
    toml: [...bridges.map(printBridge), ...settingsOfServer].map((lines) => `${lines.join('\n')}\n`).join('\n'),
    bridges: bridges.length,
    remarks: bridges.flatMap(({ remarks }) => [...remarks.values()].flat()).length,
  };
}

function newBridge(connection: string, location: string, others: readonly Draft[]): Draft {
  const name = nameOf(connection, others);
  return {
    name,
    addresses: [],
    out: [],
    in: [],
    settings: new Map(),
    isEncrypted: false,
    isNotifying: true,
    isSilent: false,
    remarks: new Map(name === connection ? [] : [[`connection: ${connection} is renamed to ${name}`, [location]]]),
  };
}

/** Returns a unique table name, which may contain only a-z, 0-9 and single `_`. */
function nameOf(connection: string, others: readonly Draft[]): string {
  const words = connection.toLowerCase().match(/[a-z0-9]+/g) ?? ['bridge'];
  for (let count = 1; ; count++) {
    const end = count === 1 ? '' : `_${count}`;
    const name = `${words
      .join('_')
      .slice(0, NAME_LENGTH_MAX - end.length)
      .replace(/_$/, '')}${end}`;
    if (!others.some((other) => other.name === name)) return name;
  }
}

function printBridge(bridge: Draft): string[] {
  const { name, addresses, settings, isEncrypted, isNotifying, isSilent, remarks } = bridge;
  const [preset] = PRESETS.find(([, host]) => addresses.some((address) => host.test(address))) ?? [];
  const isTlsPort = !isEncrypted && addresses.some((address) => address.endsWith(':8883'));
  const urls = addresses.map((address) => `${isEncrypted ? 'mqtts' : 'mqtt'}://${address}`);
  return [
    `[bridges.${name}]`,
    urls.length === 0
      ? '# url is missing: the bridge has no "address" line'
      : `url = ${toml(urls.length === 1 ? urls[0] : urls)}`,
    // The Event Grid preset requires a username; without one the server would not start.
    ...(preset === 'aws-iot' || (preset && settings.has('username')) ? [`preset = ${toml(preset)}`] : []),
    ...[...settings].map(([key, value]) => `${key} = ${toml(value)}`),
    ...(['out', 'in'] as const).flatMap((way) => (bridge[way].length === 0 ? [] : [`${way} = ${toml(bridge[way])}`])),
    ...(isNotifying && !isSilent ? ['notify = true'] : []),
    ...(isTlsPort
      ? [comment('no option enables TLS, but 8883 is the usual TLS port: change the scheme to mqtts if needed')]
      : []),
    ...Array.from(remarks, ([text, locations]) => comment(`${formatLines(locations)}, ${text}`)),
  ];
}

/** Formats `line 3` or `line 3, 4, 7`. All lines of a bridge are in one file. */
const formatLines = (locations: readonly string[]): string =>
  locations.map((location, index) => (index === 0 ? location : location.replace(/^.* /, ''))).join(', ');

const comment = (text: string): string => `# ${text}`;

/** A JSON string is a valid TOML basic string, except that TOML requires DEL to be escaped. */
function toml(value: unknown): string {
  if (Array.isArray(value)) return `[${value.map(toml).join(', ')}]`;
  return JSON.stringify(value).replaceAll('\x7f', '\\u007f');
}
