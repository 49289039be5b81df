import { expect, it } from '@jest/globals';
import { abandonedInboundQueues } from './abandoned-inbound-queues.js';
import { assessChanges } from './assess-changes.js';
import { readSharedFile } from './config/shared-file.js';

const read = (text: string) => readSharedFile({ name: 'a.toml', text });
const bridge = (name: string, more = '') => `[bridges.${name}]\nurl = "mqtt://cloud"\nin = ["down/#"]\n${more}`;
const RENAME = ['bridges.old', 'bridges.new'];

it.each([
  [bridge('old'), bridge('new'), RENAME],
  [bridge('old'), bridge('new').replace('cloud', 'office'), RENAME],
  [bridge('old'), bridge('new', 'client_id = "site-old"'), RENAME],
  [bridge('old', 'client_id = "site"'), bridge('new'), RENAME],
  [bridge('old'), bridge('old', 'client_id = "site"'), ['bridges.old.client_id']],
  [bridge('old'), bridge('new', 'client_id = "0a1b2c3d-old"'), []],
  [bridge('old'), bridge('old', 'client_id = "0a1b2c3d-old"'), []],
  [bridge('old', 'client_id = "site"'), bridge('new', 'client_id = "site"'), []],
  [bridge('old', 'clean_session = true'), bridge('new'), []],
  [bridge('old').replace('in =', 'out ='), bridge('new'), []],
  [bridge('old'), '', []],
])('from %j to %j, an inbound queue is abandoned by %j', (before, after, keys) => {
  expect(abandonedInboundQueues(read(before).config, read(after).config)).toEqual(keys);
  const { risks } = assessChanges(read(before), read(after));
  expect(risks.flatMap(({ risk, key }) => (risk === 'deletes' ? key : []))).toEqual(keys);
});
