import { expect, it, jest } from '@jest/globals';
import { MqttClient } from 'mqtt';
import { TestBroker } from '../../src/testing/index.js';

it('a dead letter of a bridge is not acknowledged while the addition of its stream is pending', async () => {
  const broker = await TestBroker.start();
  const publish = (topic: string) =>
    new Promise<string>((resolve) => {
      const link = broker.running.openLink();
      if (link === undefined) throw new Error('the broker is closed');
      const bridge = new MqttClient(() => link, { clientId: '$bridge/b', protocolVersion: 5, reconnectPeriod: 0 });
      const end = (outcome: string) => bridge.end(true, () => resolve(outcome));
      bridge.on('disconnect', () => end('disconnected'));
      bridge.publish(topic, '1', { qos: 1 }, (error) => error || end('acknowledged'));
    });
  try {
    const { streams } = broker.broker;
    const pending = { changes: ['add refused'], reason: 'node 2 has a different stream configuration' };
    const before = { ...streams.status, pending };
    const status = jest.spyOn(streams, 'status', 'get').mockReturnValue(before);
    expect([await publish('in/1'), await publish('$refused/b/1')]).toEqual(['acknowledged', 'disconnected']);
    status.mockRestore();
    expect(await publish('$refused/b/1')).toBe('acknowledged');
  } finally {
    await broker.close();
  }
});
