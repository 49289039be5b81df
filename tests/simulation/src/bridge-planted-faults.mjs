// Planted faults modelled on bugs in the bridges of other brokers. ../README.md has the rules for a fault.

const RELAY = 'packages/bridges/src/mqtt/message-relay.ts';

const ROWS = /^[\w -]+: \d+ (rows|ids at the webhook) for \d+ of /;
const LOST = /^[\d,]+ never arrived/;

export const BRIDGE_PLANTED_FAULTS = [
  {
    name: 'ack-before-other-side',
    what: 'a message is acknowledged locally before the target has it',
    violations: [LOST],
    file: RELAY,
    changes: [
      ['else this.#inFlight.set(packetId, item);', 'else { this.#inFlight.set(packetId, item); this.#done(packet); }'],
    ],
  },
  {
    name: 'packet-id-used-again',
    what: 'an acknowledgement is matched to another message with the same packet id',
    violations: [LOST],
    file: RELAY,
    changes: [
      [
        'const packetId = qos === 0 ? 0 : packet.packetId || this.#newId(this.#inFlight);',
        'const packetId = qos === 0 ? 0 : (packet.packetId % 3) + 1;',
      ],
      [
        'const item = this.#inFlight.get(packetId);',
        'const item = [...this.#inFlight.values()].reverse().find((one) => (one.packet.packetId % 3) + 1 === packetId);\n    if (item !== undefined) packetId = item.packet.packetId;',
      ],
    ],
  },
  {
    name: 'new-before-repeated',
    what: 'after a reconnect, new messages are sent before resent ones',
    violations: [/^the order is /],
    file: RELAY,
    changes: [['if (this.#blocked.length === 0 && this.#mayForward(item))', 'if (!packet.dup)']],
  },
  {
    name: 'error-is-refusal',
    what: 'an error of the target is treated as a rejection of the message',
    violations: [/^\S+ is a dead letter, and the other side takes it/],
    from: 8,
    file: RELAY,
    changes: [
      [
        "if (!ERRORS.has(reasonCode)) return 'failed';",
        "if (!ERRORS.has(reasonCode)) return { rejection: 'it failed' };",
      ],
      ["return count < ERRORS_MAX ? 'failed' :", "return count < 0 ? 'failed' :"],
    ],
  },
  {
    name: 'backlog-unsubscribed',
    what: 'a filter that is removed from the configuration is unsubscribed, and its queued messages are lost',
    violations: [/^\S+ \d+(,\S+ \d+)* never arrived$/],
    file: 'packages/bridges/src/queue/reconcile-subscriptions.ts',
    changes: [
      [
        'await subscribeLocal(local, { topicFilter, qos: 0, isIdentified: true })',
        'await local.unsubscribe([topicFilter])',
      ],
    ],
  },
  {
    name: 'origin-of-a-device',
    what: 'a bridge passes on an origin that a publisher has set',
    violations: [ROWS],
    file: 'packages/bridges/src/contract/message-origin.ts',
    changes: [['text === undefined || this.#trusted.find(topicName) === undefined', 'text === undefined']],
  },
  {
    name: 'origin-without-offset',
    what: 'equal readings of one millisecond get the same origin',
    violations: [ROWS],
    file: 'packages/bridges/src/contract/message-origin.ts',
    changes: [['Number(position.slice(hyphen + 1))', '0']],
  },
  {
    name: 'retained-deletion-left-out',
    what: 'the deletion of a retained message is not forwarded',
    violations: [/^retained here: .*none.*; there: /, /^round \d+ with MQTT \S+: the \w+ left "" at /],
    file: RELAY,
    changes: [
      [
        'if (routed === undefined) this.#handleUnrouted(packet);\n    else if (this.#hasLooped',
        'if (routed === undefined || (packet.retain && packet.payload.length === 0)) this.#done(packet);\n    else if (this.#hasLooped',
      ],
    ],
  },
];
