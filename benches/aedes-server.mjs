// node aedes-server.mjs PORT [PLUGIN]: aedes with its in-memory persistence, and limits that no workload reaches.
import { createServer } from 'node:net';
import { Aedes } from 'aedes';

const broker = await Aedes.createBroker({ concurrency: 1000, queueLimit: 1_000_000, maxClientsIdLength: 64 });
if (process.argv[3]) (await import(process.argv[3])).default(broker);
createServer({ noDelay: true }, broker.handle).listen({
  port: Number(process.argv[2]),
  host: '127.0.0.1',
  backlog: 4096,
});
