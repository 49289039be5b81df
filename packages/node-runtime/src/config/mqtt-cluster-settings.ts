// The `mqtt.cluster` settings: how many brokers are active, and how they connect to each other.

import { GiB, MiB } from '@robustmq/stdx/byte-size';
import * as z from 'zod';
import { BROKER_OPTIONS } from './broker-options.js';
import { address, advertisedAddress, DAY_MS, setting, settingsOf } from './setting-declaration.js';

export const cluster = z
  .strictObject({
    brokers: setting(z.enum(['one', 'many']).optional(), {
      description:
        'many: all nodes with the broker role serve clients as one logical broker. one: a single broker is active and the others are on standby. Must be the same on all nodes. many also works with PostgreSQL and Redis storage (docs/backends.md).',
      defaultText: 'many for a multi-node cluster that stores all messages in the journal; otherwise one',
    }),
    bind: setting(address.optional(), {
      description:
        'The listen address of the direct link between brokers. Two brokers use that link instead of gRPC if both set it. Peers authenticate with grpc.secret or grpc.tls.',
      defaultText: 'none',
    }),
    advertise: setting(advertisedAddress('other brokers', 7000).optional(), {
      description:
        'The address at which other brokers reach mqtt.cluster.bind, behind NAT or a container port mapping. Requires mqtt.cluster.bind.',
      defaultText: 'advertise_host and the port of mqtt.cluster.bind',
    }),
    drain_delay_seconds: setting(
      z.int().min(0).max(600).prefault(5),
      'How long a node keeps accepting clients, in seconds, after a shutdown or drain has made /health/ready fail. This gives load balancers time to react. Applies only if the node has clients that another node can serve.',
    ),
    drain_seconds: setting(
      z.int().min(0).max(3600).prefault(10),
      'The time over which a draining node disconnects its clients, in seconds, at a rate of at least 100 per second. A shutdown shortens this time and the drain delay if needed to meet shutdown.deadline.',
    ),
    forget_after_ms: setting(
      z.int().min(1000).max(DAY_MS).prefault(120_000),
      'How long a broker that was started with join and stores nothing may be offline before the cluster forgets it, in milliseconds. It can still return afterwards.',
    ),
    redirect: setting(z.string().min(1, 'must not be empty').optional(), {
      description:
        'The Server Reference that MQTT 5 clients receive (0x9C) when a node is drained or rebalanced. Separate several servers with spaces, such as "node2.example.net:1883 node3.example.net:1883". The list is rotated for each client.',
      defaultText: 'none',
    }),
    max_unconfirmed_bytes: setting(
      z
        .int()
        .min(MiB)
        .max(GiB)
        .prefault(16 * MiB),
      "The limit on unacknowledged bytes queued for one peer broker, plus one message. Above 75% of the limit, or earlier on a slow link, publishers are slowed by backpressure. Above twice the limit, QoS 1 and 2 messages for the peer's clean sessions at QoS 1 or 2 are refused. Other messages for its connected clients are dropped and counted above the limit, or twice the limit while publishers are paused. Stored messages, and messages above 1 MiB, which are sent ahead in chunks, do not count.",
    ),
    ...settingsOf(BROKER_OPTIONS['mqtt.cluster']),
  })
  .prefault({});
