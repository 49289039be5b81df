// The habits whose result differs from Mosquitto's. docs/reference/mosquitto.md has those that a user may notice.

interface KnownDifference {
  readonly reason: string;
  /** The transcript lines of this broker that differ. A line that ends at its colon stands for no packet. */
  readonly lines: readonly string[];
  /** Whether some releases of Mosquitto behave like this broker. */
  readonly dependsOnRelease?: boolean;
}

export const KNOWN_DIFFERENCES: Readonly<Record<string, KnownDifference>> = {
  'overlapping filters, MQTT 3': {
    reason: 'One copy has the highest QoS of the matching filters. [MQTT-3.3.4-2]',
    lines: ['2 a: ~/x=1 q1'],
  },
  'overlapping filters, MQTT 5': {
    reason: 'A client gets one copy. More would double the messages of clients that dispatch by topic.',
    lines: ['2 a: ~/x=1 q1'],
  },
  'overlapping identifiers': {
    reason: 'The one copy has all identifiers. [MQTT-3.3.4-4]',
    lines: ['2 a: ~/x=1 q1 id 1+2'],
  },
  'shared and ordinary filter': {
    reason: 'A share group is served separately from the filters of its members.',
    lines: ['2 a: ~/x=1 q1, ~/x=1 q1'],
    dependsOnRelease: true,
  },
  'own retained message, No Local': {
    reason: 'No Local also applies to retained messages. [MQTT-3.8.3-3]',
    lines: ['2 a: suback 1'],
  },
  'No Local on resubscription': {
    reason: 'A subscription replaces all options of the previous one. [MQTT-3.8.4-3]',
    lines: ['3 a: puback'],
    dependsOnRelease: true,
  },
  'QoS 2 before PUBREL': {
    reason: 'A message is forwarded once it is stored, which keeps the order of publication.',
    lines: ['2 w: ~/x=1 q2', '3 w:'],
  },
  'restart, MQTT 5': {
    reason: 'DISCONNECT 0x8B tells the client that the server is shutting down.',
    lines: ['2 a: closed, disconnect 139'],
  },
  'takeover, MQTT 5': {
    reason: 'DISCONNECT 0x8E tells the client why. [MQTT-3.1.4-3]',
    lines: ['2 former a: closed, disconnect 142'],
    dependsOnRelease: true,
  },
  'will at a persistent takeover': {
    reason: 'The old connection has ended without DISCONNECT. [MQTT-3.1.2-8]',
    lines: ['3 w: ~/will=offline q1, ~/will=on q1'],
    dependsOnRelease: true,
  },
  'delayed will at a restart': {
    reason: 'A will is stored, so its delay continues. [MQTT-3.1.3-9]',
    lines: ['2 a: closed, disconnect 139', '3 w: connack, suback 2'],
  },
  'offline member of a share group': {
    reason: 'A message does not wait for one member while another is connected.',
    lines: ['4 c: ~/x=1 q1, ~/x=1 q1'],
  },
  'expiry 0, offline and retained': {
    reason: 'Only an absent interval means that a message never expires. [MQTT-3.3.2-5]',
    lines: ['5 w: connack present, suback 2'],
  },
  'wildcard response topic': {
    reason: 'It is a protocol error. [MQTT-3.3.2-14]',
    lines: ['2 b: closed, disconnect 130'],
    dependsOnRelease: true,
  },
  'topic $queue/~': { reason: 'The prefix denotes a shared subscription.', lines: ['2 a:'] },
  'invalid filter': {
    reason: 'SUBACK refuses the filter, so that the other subscriptions keep working.',
    lines: ['2 a: suback 128'],
  },
  'DUP at QoS 0': { reason: 'It is a protocol error. [MQTT-3.3.1-2]', lines: ['2 a: closed'], dependsOnRelease: true },
  'PUBACK with flags': {
    reason: 'The packet is malformed. [MQTT-2.1.3-1]',
    lines: ['2 a: closed'],
    dependsOnRelease: true,
  },
  'PINGRESP from a client': { reason: 'Only a server may send it.', lines: ['2 a: closed'], dependsOnRelease: true },
  'PUBACK with flags, MQTT 3.1': {
    reason: 'MQTT 3.1 does not define these flags.',
    lines: ['2 a:'],
    dependsOnRelease: true,
  },
};
