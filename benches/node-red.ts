// Runs Node-RED beside a broker, with a flow that writes messages to PostgreSQL.

import type { ChildProcess } from 'node:child_process';
import { existsSync, readFileSync, realpathSync, writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import type { Peer } from './peers.js';
import { freePort, launch, pinned, SERVER_CORE, waitForPort } from './processes.js';

export interface Flow {
  readonly brokerPort: number;
  readonly filter: string;
  readonly databaseUrl: string;
  readonly table: string;
  /** The body of a function node. It reads the Buffer `msg.payload`, and appends objects to `rows`. */
  readonly toRows: string;
}

/** Returns an empty list if Node-RED is not installed. */
export function findNodeRed(): Peer[] {
  const prefix = process.env['BENCH_NODE_RED'] ?? join(homedir(), '.cache/robustmq/node-red');
  const directory = join(prefix, 'node_modules/node-red');
  if (!existsSync(directory)) {
    console.error(`SKIPPED Node-RED: run \`npm install --prefix ${prefix} node-red\`, or set BENCH_NODE_RED.`);
    return [];
  }
  const { version } = JSON.parse(readFileSync(join(directory, 'package.json'), 'utf8'));
  return [{ name: `Node-RED ${version}`, program: join(directory, 'red.js') }];
}

/** Like a bridge, the flow has one statement in flight, with all the rows that have arrived since the last one. */
const insertInto = (table: string): string => `
  const flush = () => {
    if (state.isBusy || rows.length === 0) return;
    state.isBusy = true;
    const text = 'INSERT INTO ${table} SELECT * FROM json_populate_recordset(NULL::${table}, $1)';
    state.pool.query(text, [JSON.stringify(rows.splice(0, 20000))]).then(() => { state.isBusy = false; flush(); });
  };
  flush();`;

export async function startNodeRed({ program }: Peer, flow: Flow, directory: string): Promise<ChildProcess> {
  const library = (name: string) => JSON.stringify(realpathSync(`packages/bridges/node_modules/${name}`));
  const port = await freePort();
  const state = `{
    rows: [], aliases: new Map(), sparkplug: require(${library('sparkplug-payload')}).get('spBv1.0'),
    pool: new (require(${library('pg')}).Pool)({ connectionString: ${JSON.stringify(flow.databaseUrl)} }) }`;
  const settings = `uiHost: '127.0.0.1', uiPort: ${port}, httpAdminRoot: '/', flowFile: 'flows.json', telemetry: { enabled: false }`;
  writeFileSync(
    join(directory, 'settings.js'),
    `module.exports = { ${settings}, functionGlobalContext: { state: ${state} } };`,
  );
  const func = `const state = global.get('state'); const { rows } = state; ${flow.toRows}; ${insertInto(flow.table)}`;
  const broker = {
    broker: '127.0.0.1',
    port: flow.brokerPort,
    clientid: 'flow',
    cleansession: false,
    protocolVersion: 4,
  };
  const nodes = [
    { id: 'tab', type: 'tab' },
    { id: 'broker', type: 'mqtt-broker', ...broker },
    {
      id: 'in',
      z: 'tab',
      type: 'mqtt in',
      broker: 'broker',
      topic: flow.filter,
      qos: 1,
      datatype: 'buffer',
      wires: [['rows']],
    },
    { id: 'rows', z: 'tab', type: 'function', func, outputs: 0, wires: [] },
  ];
  writeFileSync(join(directory, 'flows.json'), JSON.stringify(nodes));
  const child = launch(pinned(SERVER_CORE, [process.execPath, program, '--userDir', directory]));
  await waitForPort(child, port);
  return child;
}
