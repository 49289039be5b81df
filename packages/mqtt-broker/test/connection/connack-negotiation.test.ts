import { expect, it } from '@jest/globals';
import { resolveBrokerOptions } from '../../src/api/options/options.js';
import { negotiateConnack } from '../../src/connection/connack-negotiation.js';
import type { ConnectPacket } from '../../src/protocol/packets.js';

it('announces no larger packets than Paho for Python accepts', () => {
  const { limits } = resolveBrokerOptions({ limits: { packetBytesMax: 268_435_456 } });
  const connect = { protocolVersion: 5, clientId: 'c', cleanStart: true, keepAlive: 60 } as ConnectPacket;
  expect(negotiateConnack(connect, { limits, clientId: 'c' }).properties.maximumPacketSize).toBe(268_435_455);
});
