import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from '@jest/globals';
import { loadConfig } from '@robustmq/node-runtime';
import type { ConfigFlags } from './config-flags.js';
import { loadWithIdentity } from './node-id-from-directory.js';

let dataPath: string;
const write = (file: string, text: string) => writeFileSync(join(dataPath, file), text);
const load = ({ config, set = [] }: ConfigFlags) => loadConfig({ file: config, set, dataPath });
const identity = (flags: ConfigFlags = {}) => {
  const { node_id: node, cluster_name: cluster } = loadWithIdentity(load, flags).config;
  return `${node} of ${cluster}`;
};

beforeEach(() => {
  dataPath = mkdtempSync(join(tmpdir(), 'robustmq-identity-'));
  mkdirSync(join(dataPath, 'meta'));
  write('identity.json', '{"node_id":2,"cluster_name":"2024"}');
  write('meta/meta.json', '{"node":2,"cluster":"2024"}');
});
afterEach(() => rmSync(dataPath, { recursive: true }));

it('reads from the directory the values that no flag or file sets', () => {
  expect(identity()).toBe('2 of 2024');
  expect(identity({ set: ['node_id=1'] })).toBe('1 of 2024');
  write('node.toml', '');
  expect(identity({ config: join(dataPath, 'node.toml') })).toBe('1 of robustmq');
});

it.each(['identity.json', 'meta/meta.json'])('uses the other file when %s is unreadable', (file) => {
  write(file, '{"no');
  expect(identity()).toBe('2 of 2024');
});

it('does not let a flipped digit rename the node', () => {
  write('identity.json', '{"node_id":3,"cluster_name":"2024"}');
  expect(identity()).toBe('1 of robustmq');
});

it('asks for the configuration of a node that has no local metadata', () => {
  rmSync(join(dataPath, 'meta'), { recursive: true });
  expect(identity).toThrow(/belongs to node 2.*--config/);
});
