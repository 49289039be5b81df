// The `mqtt.cluster` settings: how many brokers are active, and how they connect to each other.

import { GiB, MiB } from '@robustmq/stdx/byte-size';
import * as z from 'zod';
import { address, setting } from './setting.js';

export const cluster = z
  .strictObject({
    brokers: setting(z.enum(['one', 'many']).optional(), {
      description:
        'many: every node with the role broker serves clients, and together they are one service. one: one broker at a time serves the cluster, and the other nodes stand by. The same on all nodes. With messages in PostgreSQL or Redis many is possible, too (docs/backends.md).',
      defaultText: 'many for a cluster of several nodes whose messages are all in the journal, one otherwise',
    }),
    bind: setting(address.optional(), {
      description:
        'Where the other brokers reach this one when several serve clients. They prove themselves with grpc.secret, or with grpc.tls.',
      defaultText: 'the host of grpc.bind, port 1229; another port while that one is taken',
    }),
    drain_delay_seconds: setting(
      z.int().min(0).max(600).prefault(5),
      'A node that stops, or is drained, is not ready at once (/health/ready), and takes clients for so many seconds more, until load balancers have noticed. Only when it has clients that another node can take.',
    ),
    drain_seconds: setting(
      z.int().min(0).max(3600).prefault(10),
      'Seconds over which it then sends its clients away, evenly; a hundred a second go at least. A stop shortens both where shutdown.deadline_ms is near.',
    ),
    redirect: setting(z.string().min(1, 'must not be empty').optional(), {
      description:
        'Where clients of MQTT 5 are told to go when they are sent away (0x9C): one server, or several with blanks between them, such as "node2.example.net:1883 node3.example.net:1883". Of several, each client is told another one first.',
      defaultText: 'none: they know the other nodes',
    }),
    max_unconfirmed_bytes: setting(
      z
        .int()
        .min(MiB)
        .max(GiB)
        .prefault(16 * MiB),
      'Bytes of messages that may wait for one other broker, and one message more. What clients publish above 1 MiB goes there in pieces before, and does not count. Above three quarters of it, who publishes for its connected clients waits; beyond it their messages are dropped and counted. What is kept for sessions does not go this way.',
    ),
  })
  .prefault({});
