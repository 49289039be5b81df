// biome-ignore-all lint/suspicious/noConsole: a program prints
import { createBroker } from '@robustmq/mqtt-broker';
import { connectAsync } from 'mqtt';

const broker = await createBroker({
  port: 0,
  engine: { streams: [{ name: 'readings', topicFilter: 'readings/#' }] },
});

const unsubscribe = broker.subscribe('readings/+', ({ topicName, payload }) => console.log(`${topicName} ${payload}`));
const client = await connectAsync(`mqtt://127.0.0.1:${broker.addresses[0]?.port}`);
await client.publishAsync('readings/1', '21.5', { qos: 1 });
await broker.publish({ topicName: 'readings/2', payload: '19.0', qos: 1, retain: true });
unsubscribe();

for await (const { position, topicName } of broker.consume('readings/#', { from: 'earliest' })) {
  console.log(`${position}: ${topicName}`); // { from: { position: position + 1 } } resumes after it
  if (position === 1) break;
}

await client.endAsync();
await broker.close();
