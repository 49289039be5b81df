import { describe, expect, it } from '@jest/globals';
import { formatAddress } from '../src/config/address.js';
import { advertisedBrokerAddress, advertisedGrpcAddress } from '../src/config/advertised-addresses.js';
import { type ConfigSources, loadConfig } from '../src/config/load-config.js';

const load = (sources: ConfigSources) =>
  loadConfig({ environment: { settings: {}, noColor: true, debug: false }, ...sources });

describe('a program without the meta role', () => {
  const withRoles = (...set: string[]) =>
    load({ supportedRoles: ['broker', 'journal'], set: ['node_id=4', 'meta.peers.1=127.0.0.1:1228', ...set] });

  it.each([
    [[], 'broker,journal'],
    [['roles=broker'], 'broker'],
    [['roles=broker', 'roles=engine'], 'journal'],
  ])('with %j runs %s', (set, roles) => {
    const { config, warnings } = withRoles(...set);
    expect([config.roles.join(), warnings]).toEqual([roles, []]);
  });

  it.each([
    ['meta,broker', 'broker', 'it runs only broker'],
    ['meta,journal,broker', 'broker,journal', 'the setting is ignored'],
    ['meta', 'broker,journal', 'the setting is ignored'],
    ['brokr', 'broker,journal', 'the setting is ignored'],
    ['[]', 'broker,journal', 'the setting is ignored'],
  ])('starts with roles=%s, and warns', (given, roles, outcome) => {
    const { config, warnings } = withRoles(`roles=${given}`);
    expect(config.roles.join()).toBe(roles);
    expect(warnings).toEqual([expect.stringMatching(`^flag --set roles: .*${outcome}`)]);
  });
});

describe('advertised addresses', () => {
  const PEERS = ['meta.peers.1=host:7001', 'meta.peers.2=host:7002'];
  const addressesOf = (...set: string[]) => {
    const { config, warnings = [] } = load({ set: ['grpc.bind=0.0.0.0:1228', 'grpc.secret=0123456789abcdef', ...set] });
    const addresses = [advertisedGrpcAddress(config, 1228), advertisedBrokerAddress(config, 7000)];
    return [...addresses.map(formatAddress), ...warnings];
  };

  it("come from the node's entry and the settings", () => {
    const broker = ['mqtt.cluster.bind=0.0.0.0:7000', 'mqtt.cluster.advertise=host:8001'];
    expect(addressesOf(...PEERS, ...broker)).toEqual(['host:7001', 'host:8001']);
    const unlisted = [...PEERS, 'node_id=4', 'grpc.advertise=other:7004'];
    expect(addressesOf(...unlisted, 'roles=broker', ...broker)).toEqual(['other:7004', 'host:8001']);
    expect(addressesOf(...unlisted, 'roles=journal')).toEqual(['other:7004', 'other:7000']);
  });

  it('need only the gRPC port to be mapped', () => {
    expect(addressesOf(...PEERS)).toEqual(['host:7001', 'host:7000']);
  });

  it('keep the bound port on another host than that of the entry, and on a single voter', () => {
    expect(addressesOf(...PEERS, 'advertise_host=direct')).toEqual(['direct:1228', 'direct:7000']);
    expect(addressesOf('meta.peers.1=host:7001')).toEqual(['host:1228', 'host:7000']);
  });

  it.each(['grpc.advertise=0.0.0.0:1228', 'mqtt.cluster.advertise=host:0'])('cannot be %s', (setting) => {
    expect(() => addressesOf(setting)).toThrow('can connect to');
  });
});
