// biome-ignore-all lint/suspicious/noConsole: a program prints
import { createServer } from 'node:http';
import { createBroker } from '@robustmq/mqtt-broker';

const server = createServer((_request, response) => response.end('the web application'));
const broker = await createBroker();
broker.attachWebSocket(server, { path: '/mqtt' });
server.listen(8080, () => console.log('http://localhost:8080, and MQTT at ws://localhost:8080/mqtt'));
