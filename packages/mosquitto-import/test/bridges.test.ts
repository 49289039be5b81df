import { describe, expect, it } from '@jest/globals';
import { importMosquitto } from '../src/bridges/convert-mosquitto-bridges.js';

const imported = (...lines: string[]) => importMosquitto([{ text: lines.join('\n') }]).toml.split('\n');
const ofTopic = (topic: string) =>
  imported('connection a', 'address b', 'notifications false', `topic ${topic}`)
    .slice(2)
    .filter((line) => line !== '' && !/QoS 0|max_qos/.test(line));

describe('importing mosquitto.conf', () => {
  it('converts a whole bridge, and reports unsupported lines', () => {
    const conf = [
      'listener 1884',
      '# up to the cloud',
      'connection Plant.7',
      'address a.example:8883 10.0.0.7',
      'bridge_cafile /etc/ssl/ca.pem',
      'remote_clientid plant7',
      'remote_username ann',
      'remote_password p4ss word',
      'keepalive_interval 3',
      'bridge_protocol_version mqttv50',
      'start_type lazy',
      'cleansession false',
      'bridge_ciphers X',
      'topic sensors/# out 2 "" plant7/',
      'topic # in 1 commands/ plant7/commands/',
      'allow_anonymous true',
    ];
    expect(importMosquitto([{ text: conf.join('\r\n') }])).toEqual({
      bridges: 1,
      remarks: 5,
      toml: `[bridges.plant_7]
url = ["mqtts://a.example:8883", "mqtts://10.0.0.7:1883"]
ca = "/etc/ssl/ca.pem"
client_id = "plant7"
username = "ann"
keep_alive = "5s"
out = ["sensors/# -> plant7/sensors/\${1}"]
in = ["plant7/commands/# -> commands/\${1}"]
notify = true
# line 3, connection: Plant.7 is renamed to plant_7
# line 8, remote_password: the password is not copied: set ROBUSTMQ_BRIDGES__PLANT_7__PASSWORD in the environment
# line 11, start_type: is not supported: a bridge always stays connected
# line 13, bridge_ciphers: is not supported: the bridge offers the default cipher suites of Node.js
# line 14, topic: QoS 2 becomes 1: a message may be duplicated after a reconnect

# Lines that do not belong to a bridge. See docs/mosquitto.md for their equivalents.
# line 1: listener
# line 16: allow_anonymous
`,
    });
  });

  // The examples from mosquitto.conf(5).
  it.each([
    ['pattern', ['out = ["pattern"]']],
    ['pattern both 0 L/ R/', ['out = ["L/pattern -> R/pattern"]', 'in = ["R/pattern -> L/pattern"]']],
    ['pattern out 1 L/ ""', ['out = ["L/pattern -> pattern"]']],
    ['pattern in 1 "" R/', ['in = ["R/pattern -> pattern"]']],
    ['"" BOTH 1 local remote', ['out = ["local -> remote"]', 'in = ["remote -> local"]']],
    ['+/a/# out 1 "" R/ # why', [`out = ["+/a/# -> R/\${1}/a/\${2}"]`]],
    ['"living room/#" out', ['out = ["\\"living room/#\\""]']],
    ['"" out 1 local ""', ['# line 4, topic: is skipped: an empty pattern needs a topic on both sides']],
    ['# both "" ""', ['out = ["#"]', 'in = ["#"]']],
    ['a out "" L/ R/', ['out = ["L/a -> R/a"]']],
    ['a out L/ R/', ['out = ["R/a -> a"]']],
    ['a out 3', ['# line 4, topic: is skipped: 3 is not a valid QoS']],
    ['a sideways', ['# line 4, topic: is skipped: sideways is not out, in or both']],
    ['-a out', [`out = ${JSON.stringify(['#"-a"'])}`]],
    [`a/\${1} out`, [expect.stringContaining('a route cannot have a topic')]],
  ])('reads "topic %s" as Mosquitto does', (topic, expected) => {
    expect(ofTopic(topic)).toEqual(expected);
  });

  it.each([
    ...[
      'bridge_cafile ca.pem',
      'bridge_capath /etc/ssl/certs',
      '\tbridge_capath\t/own',
      'bridge_tls_use_os_certs true # why',
    ],
    ...['bridge_psk 00', 'bridge_identity ann', 'bridge_certfile c.pem', 'bridge_keyfile k.pem', 'bridge_alpn mqtt'],
  ])('keeps TLS for "%s"', (line) => {
    expect(imported('connection a', 'address b:8883', line)).toContain('url = "mqtts://b:8883"');
  });

  it('reads a value before a comment, prints each remark once, and detects AWS IoT Core', () => {
    const lines = [
      ...['connection a # up', 'address x-ats.iot.eu-west-1.amazonaws.com:443 # main', 'bridge_capath /etc/ssl/certs/'],
      ...['cleansession false # keep', 'keepalive_interval 30 # s', 'notifications true # on', 'bridge_insecure 0 #'],
      ...['topic a out 2', 'topic b out 0', 'topic c out 2'],
    ];
    expect(imported(...lines)).toEqual([
      ...['[bridges.a]', 'url = "mqtts://x-ats.iot.eu-west-1.amazonaws.com:443"', 'preset = "aws-iot"'],
      ...['keep_alive = "30s"', 'out = ["a", "b", "c"]', 'notify = true'],
      expect.stringMatching(/^# line 8, 10, topic: QoS 2 becomes 1/),
      expect.stringMatching(/^# line 9, topic: messages are not downgraded to QoS 0/),
      '',
    ]);
  });

  it.each([
    [['notification_topic barn/link'], ['notify_topic = "barn/link"', 'notify = true']],
    [['notification_topic barn/link', 'notifications false'], []],
    [
      ['notifications_local_only true', 'notification_topic barn/link'],
      ['notify_local_only = true', 'notify_topic = "barn/link"', 'notify = true'],
    ],
    [['notifications_local_only true', 'notifications false'], []],
    [['notifications_local_only true', 'notifications_local_only false'], ['notify = true']],
    [['notifications false', 'bridge_outgoing_retain false # why'], ['retain = false']],
    [['notifications false', 'bridge_outgoing_retain 0', 'bridge_outgoing_retain true'], []],
  ])('carries over the state topic and the retain flag of %j', (lines, settings) => {
    const table = imported('connection a', 'address b', ...lines);
    expect(table.filter((line) => /^(notify|retain)/.test(line))).toEqual(settings);
  });

  it.each([
    [['topic a out 0', 'topic b', 'topic c in 1'], true],
    [['topic # both "" ""'], true],
    [['topic a in 0'], true],
    [['topic a out 0', 'topic b both 1'], false],
    [['topic a in 1'], false],
  ])('never sets max_qos, and for %j names it: %s', (lines, isNamed) => {
    const named = imported('connection a', 'address b', ...lines).filter((line) => line.includes('max_qos'));
    expect(named).toEqual(isNamed ? [expect.stringMatching(/^# line 1, .* refuses QoS 1, set max_qos = 0/)] : []);
  });

  it.each([
    [['mqttv311'], ['protocol_version = "3.1.1"', expect.stringMatching(/^# .*MQTT 5, which adds the properties/)]],
    [['mqttv50'], []],
    [[], []],
  ])('selects a version only for mqttv311: %j', (versions, expected) => {
    const table = imported('connection a', 'address b', ...versions.map((one) => `bridge_protocol_version ${one}`));
    expect(table.filter((line) => line.includes('protocol_version'))).toEqual(expected);
  });

  // The bridge options of Mosquitto 2.1 that have no setting.
  it.each([
    ['bridge_attempt_unsubscribe false', 'sends UNSUBSCRIBE'],
    ['bridge_bind_address 192.0.2.7', 'another interface'],
    ['bridge_ciphers A', 'default cipher suites'],
    ['bridge_ciphers_tls1.3 A', 'default cipher suites'],
    ['bridge_identity a', 'TLS with certificates'],
    ['bridge_insecure true', 'always verified'],
    ['bridge_max_packet_size 1000', 'larger messages are sent too'],
    ['bridge_max_topic_alias 5', 'cannot use topic aliases'],
    ['bridge_protocol_version mqttv31', 'needs MQTT 3.1.1 or 5'],
    ['bridge_psk 00', 'TLS with certificates'],
    ['bridge_receive_maximum 5', '1,024 messages'],
    ['bridge_reload_type lazy', 'at once'],
    ['bridge_require_ocsp true', 'revoked'],
    ['bridge_session_expiry_interval 0', '7 days'],
    ['bridge_tcp_keepalive 1 2 3', 'keep_alive'],
    ['bridge_tcp_user_timeout 1000', 'keep_alive'],
    ['bridge_tls_version tlsv1.3', 'TLS 1.2 or 1.3'],
    ['idle_timeout 5', 'stays connected'],
    ['local_cleansession true', 'sent after an outage'],
    ['local_clientid a', 'no credentials'],
    ['local_password a', 'no credentials'],
    ['local_username a', 'no credentials'],
    ['restart_timeout 5', 'retry delay'],
    ['round_robin true', 'in order'],
    ['start_type once', 'stays connected'],
    ['threshold 5', 'stays connected'],
    ['try_private false', 'bridge flag'],
    ['bridge_certfile c.pem', 'the bridge uses TLS'],
    ['bridge_cafile ca.pem\nbridge_tls_use_os_certs true', 'only the CAs in this file'],
  ])('says what %j leads to', (line, effect) => {
    const remarks = imported('connection a', 'address b', line).filter((one) => one.startsWith('# line 3'));
    expect(remarks).toEqual([expect.stringContaining(effect)]);
  });

  it.each(['bridge_max_packet_size 0', 'bridge_require_ocsp false', 'bridge_tls_version tlsv1.2', 'try_private true'])(
    'has no remark on "%s", which changes nothing',
    (line) => expect(importMosquitto([{ text: `connection a\naddress b\n${line}` }]).remarks).toBe(0),
  );

  it('separates bridges from several files, and bridges whose names collide', () => {
    const { toml, bridges } = importMosquitto([
      { text: 'connection a/b\naddress x' },
      { name: 'conf.d/two.conf', text: 'address lost\nconnection a-b\naddress y\nbridge_psk 1' },
    ]);
    expect(bridges).toBe(2);
    expect(toml).toContain('[bridges.a_b]\nurl = "mqtt://x:1883"');
    expect(toml).toContain('[bridges.a_b_2]\nurl = "mqtts://y:1883"');
    const long = importMosquitto([{ text: `connection ${'a'.repeat(40)}\nconnection ${'a'.repeat(41)}` }]).toml;
    expect(long.match(/\[.*\]/g)).toEqual([`[bridges.${'a'.repeat(32)}]`, `[bridges.${'a'.repeat(30)}_2]`]);
    expect(toml).toContain('# conf.d/two.conf line 4, bridge_psk: is not supported');
    expect(toml).toContain('# conf.d/two.conf line 1: address');
  });
});
