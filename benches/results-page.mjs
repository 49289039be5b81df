// Updates the generated blocks of the result pages. The summary and the README's table are derived from the others.

import { readFileSync, writeFileSync } from 'node:fs';
import { posix } from 'node:path';

const RESULTS = 'benches/RESULTS.md';
const PAGES = [RESULTS, 'benches/DETAILS.md', 'README.md'];

/** Within this factor, a difference without an interval can be noise. */
const NOISE = 1.25;
const OURS = /^RobustMQ$/;
const SYNCED_NATS = /NATS.*always/;
const MOSQUITTO = /^Mosquitto/;
const MANY = '200 publishers, messages/s';
const LONE = 'One publisher, messages/s';
const DELAYED = '5 ms added to every sync (simulated)';
const LONE_DELAYED = `One publisher, ${DELAYED}, messages/s`;

/** A title, and the section, row and peer column of its figure. Durable messages come first, won or lost. */
const HEADLINES = [
  ['Durable messages/s, one node, 200 publishers', 'mqtt', MANY, SYNCED_NATS],
  ['Durable messages/s, one node, one publisher', 'mqtt', LONE, SYNCED_NATS],
  ['Durable messages/s, three nodes, 200 publishers', 'cluster', MANY, SYNCED_NATS],
  ['Durable messages/s, three nodes, one publisher', 'cluster-latency', LONE, SYNCED_NATS],
  [`Durable messages/s, three nodes, one publisher, ${DELAYED}`, 'cluster-latency', LONE_DELAYED, SYNCED_NATS],
  ['Durable messages/s, one node, 200 publishers', 'mqtt', MANY, MOSQUITTO],
  ['Durable messages/s, one node, one publisher', 'mqtt', LONE, MOSQUITTO],
  ['CPU µs per durable message with TLS, at 1,000/s', 'tls', 'Message at 1,000/s', MOSQUITTO],
  ['Unstored messages/s, sent one at a time', 'mqtt', '200 pairs, one message at a time, messages/s', MOSQUITTO],
  ['Unstored messages/s, sent one at a time', 'mqtt', '200 pairs, one message at a time, messages/s', /^aedes/],
  ['Unstored messages/s, sent in batches', 'mqtt', '10 pairs, in batches, messages/s', MOSQUITTO],
  ['Memory of an idle server, MiB', 'sessions', 'Idle server', MOSQUITTO],
  ['Memory per offline session, KiB', 'sessions', 'Offline session', MOSQUITTO],
  ['Jobs/s of a queue, three nodes', 'queues', 'Three nodes, jobs per second', SYNCED_NATS],
  ['Jobs/s of a remote worker, 50 producers', 'workers', 'Remote: jobs/s, 50', /^BullMQ/],
  ['Metadata leader failover after `kill -9`, ms', 'meta', 'Leader failover', /^etcd/],
  ['Latency of a metadata write, ms', 'meta', 'Median put of a single client, unary', /^etcd/],
];

const blockOf = (name) => new RegExp(`<!-- ${name} -->.*<!-- /${name} -->`, 's');
const cellsOf = (line) => line.slice(2, -2).split(' | ');
const tableOf = (lines) => lines.map((cells) => `| ${cells.join(' | ')} |`).join('\n');
const numberOf = (text) => Number(text.replaceAll(',', ''));
const twoDigits = (text) => numberOf(text).toLocaleString('en-US', { maximumSignificantDigits: 2 });

/** Returns the text of each page by its path. */
export function readPages() {
  return Object.fromEntries(PAGES.map((path) => [path, readFileSync(new URL(`../${path}`, import.meta.url), 'utf8')]));
}

export function writePages(pages) {
  for (const [path, page] of Object.entries(pages)) writeFileSync(new URL(`../${path}`, import.meta.url), page);
}

export function withBlock(pages, name, text) {
  const path = pathOf(pages, name);
  return { ...pages, [path]: pages[path].replace(blockOf(name), () => `<!-- ${name} -->\n${text}\n<!-- /${name} -->`) };
}

/** Each row of the summary names its release, unless that is `version`. */
export function withSummaries(pages, version) {
  return withBlock(withBlock(pages, 'summary', summaryOf(pages, version)), 'performance', readmeTableOf(pages));
}

function pathOf(pages, name) {
  const path = PAGES.find((one) => blockOf(name).test(pages[one]));
  if (path === undefined) throw new Error(`No result page has the block <!-- ${name} -->. Add it to DETAILS.md.`);
  return path;
}

function summaryOf(pages, version) {
  const rows = HEADLINES.map(([title, section, row, peer]) => {
    const [ours, theirs] = [OURS, peer].map((column) => findCell(pages, section, row, column));
    const release = releaseOf(pages, section);
    const name = `[${title}](${linkTo(pages, section)})${release === version ? '' : ` (${release})`}`;
    return [name, ours.figure, theirs.figure, theirs.contender, verdictOf(theirs.text)];
  });
  return tableOf([
    ['Measurement', 'RobustMQ', 'Peer', 'Which peer', 'Result'],
    ['---', '--:', '--:', '---', '---'],
    ...rows,
  ]);
}

function readmeTableOf(pages) {
  const line = (title, section, row) => [
    title,
    ...[OURS, SYNCED_NATS].map((column) => findCell(pages, section, row, column).figure),
    section === 'mqtt' ? findCell(pages, section, row, MOSQUITTO).figure : 'no cluster',
  ];
  return tableOf([
    ['QoS 1 messages per second', 'RobustMQ, synced', 'NATS, synced', 'Mosquitto, not synced'],
    ['---', '--:', '--:', '--:'],
    line('One node, 200 publishers', 'mqtt', MANY),
    line('One node, one publisher', 'mqtt', LONE),
    line('Three nodes, 200 publishers', 'cluster', MANY),
    line('Three nodes, one publisher', 'cluster-latency', LONE),
    line(`Three nodes, one publisher, ${DELAYED}`, 'cluster-latency', LONE_DELAYED),
  ]);
}

const blockText = (pages, section) => blockOf(section).exec(pages[pathOf(pages, section)])[0];
const releaseOf = (pages, section) => /Measured on \S+ with ([\d.]+)/.exec(blockText(pages, section))?.[1];

function linkTo(pages, section) {
  const path = pathOf(pages, section);
  const before = pages[path].slice(0, pages[path].search(blockOf(section)));
  const heading = before.match(/(?<=^## ).*/gm).at(-1);
  return `${path === RESULTS ? '' : posix.basename(path)}#${heading.toLowerCase().replaceAll(' ', '-')}`;
}

function findCell(pages, section, row, column) {
  const tables = (blockText(pages, section).match(/(^\|.*\n)+/gm) ?? []).map((text) =>
    text.trim().split('\n').map(cellsOf),
  );
  const isRow = ([name]) => name.startsWith(row);
  const [header = [], ...rows] = tables.find((lines) => lines.some(isRow)) ?? [];
  const index = header.findIndex((name) => column.test(name));
  const text = rows.find(isRow)?.[index] ?? '';
  const [figure] = /^[\d,.]+/.exec(text) ?? [];
  return { contender: header[index] ?? '', text, figure: figure === undefined ? 'not measured' : twoDigits(figure) };
}

function verdictOf(cell) {
  const match = /\*\*([\d.]+)×\*\*(?:, ([\d.]+)–([\d.]+))?/.exec(cell);
  if (match === null) return 'not measured';
  const [, ratio, least = ratio / NOISE, most = ratio * NOISE] = match;
  const interval = match[2] === undefined ? '' : ` (${least}–${most})`;
  const rounded = ratio < 10 ? Number(ratio).toPrecision(2) : twoDigits(ratio);
  return `${least > 1 ? 'wins' : most < 1 ? 'loses' : 'even'}, ${match[2] === undefined ? rounded : ratio}×${interval}`;
}
