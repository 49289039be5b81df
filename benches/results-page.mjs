// Updates the generated blocks of RESULTS.md. The summary is derived from the tables on the same page.

/** Within this factor, a difference can be noise. */
const NOISE = 1.25;
const SYNCED_NATS = /^NATS.*always/;

/** A title, and the section, row and peer column of its figure. Durable messages come first, won or lost. */
const HEADLINES = [
  ['Durable messages/s, one node, 200 publishers', 'mqtt', '`durable-single`, messages/s', SYNCED_NATS],
  ['Durable messages/s, one node, one publisher', 'mqtt', '`durable-latency`, messages/s', SYNCED_NATS],
  ['Durable messages/s, three nodes, 200 publishers', 'cluster', '`durable-single`, messages/s', SYNCED_NATS],
  ['Durable messages/s, three nodes, one publisher', 'cluster', '`durable-latency`, messages/s', SYNCED_NATS],
  ['Durable messages/s, one node, 200 publishers', 'mqtt', '`durable-single`, messages/s', /^Mosquitto/],
  ['Durable messages/s, one node, one publisher', 'mqtt', '`durable-latency`, messages/s', /^Mosquitto/],
  ['CPU per durable message with TLS, at 1,000/s', 'tls', 'Message at 1,000/s', /^Mosquitto/],
  ['Jobs/s of a queue, three nodes', 'queues', 'Three nodes, jobs per second', SYNCED_NATS],
  ['Jobs/s of a remote worker, 50 producers', 'workers', 'Remote: jobs/s, 50', /^BullMQ/],
  ['CPU per unstored QoS 1 message, sent one at a time', 'mqtt', '`single1`, CPU', /^Mosquitto/],
  ['CPU per unstored QoS 1 message, sent one at a time', 'mqtt', '`single1`, CPU', /^aedes/],
  ['CPU per unstored QoS 1 message, sent in batches', 'mqtt', '`pair1`, CPU', /^Mosquitto/],
  ['Memory of an idle server', 'sessions', 'Idle server', /^Mosquitto/],
  ['Memory per offline session', 'sessions', 'Offline session', /^Mosquitto/],
  ['Metadata leader failover', 'meta', 'Leader failover', /^etcd/],
  ['Latency of a metadata write', 'meta', 'Median put of a single client, unary', /^etcd/],
];

const blockOf = (name) => new RegExp(`<!-- ${name} -->.*<!-- /${name} -->`, 's');
const cellsOf = (line) => line.slice(2, -2).split(' | ');

export function replaceBlock(page, name, text) {
  return page.replace(blockOf(name), () => `<!-- ${name} -->\n${text}\n<!-- /${name} -->`);
}

export function withSummary(page) {
  const rows = HEADLINES.map((headline) => find(page, headline)).map(
    ({ link, peer, ratio }) => `| ${link} | ${peer} | ${verdictOf(ratio)} |`,
  );
  const header = ['| Measurement | Beside | RobustMQ; above 1× is better |', '| --- | --- | --- |'];
  return replaceBlock(page, 'summary', [...header, ...rows].join('\n'));
}

function find(page, [title, section, row, peer]) {
  const { 0: block, index } = blockOf(section).exec(page);
  const heading = page
    .slice(0, index)
    .match(/(?<=^## ).*/gm)
    .at(-1);
  const tables = (block.match(/(^\|.*\n)+/gm) ?? []).map((text) => text.trim().split('\n').map(cellsOf));
  const isRow = ([name]) => name.startsWith(row);
  const [header = [], ...rows] = tables.find((lines) => lines.some(isRow)) ?? [];
  const column = header.findIndex((name) => peer.test(name));
  const [, ratio] = /\*\*([\d.]+)×/.exec(rows.find(isRow)?.[column] ?? '') ?? [];
  const link = `[${title}](#${heading.toLowerCase().replaceAll(' ', '-')})`;
  return { link, peer: header[column] ?? '', ratio: ratio && Number(ratio) };
}

function verdictOf(ratio) {
  if (ratio === undefined) return 'not measured';
  return `${ratio > NOISE ? 'wins' : ratio < 1 / NOISE ? 'loses' : 'even'}, ${ratio.toFixed(2)}×`;
}
