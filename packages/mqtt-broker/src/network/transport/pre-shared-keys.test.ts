import { expect, it } from '@jest/globals';
import { parsePskFile } from './pre-shared-keys.js';

it('reads identities with keys, comments, blank lines and Windows line ends', () => {
  const keys = parsePskFile('# fleet\r\n\r\npump:00DEADbeef \r\naa:bb:0c:1234', 'keys');
  expect([...keys].map(([identity, key]) => [identity, key.toString('hex')])).toEqual([
    ['pump', '00deadbeef'],
    ['aa:bb:0c', '1234'],
  ]);
});

it('pads a key with an odd number of digits with a leading zero', () => {
  expect(parsePskFile('pump:12345', 'keys').get('pump')?.toString('hex')).toBe('012345');
});

it.each(['c0ffee', ':c0ffee', 'b:', 'b:0xc0ffee', `b:${'c0ffee'.repeat(90)}`, 'a:c0ffee', 'b\tc:c0ffee'])(
  'rejects line %#, and does not print its key',
  (line) => expect(() => parsePskFile(`a:00\n${line}`, 'keys')).toThrow(/^keys:2: (?!.*c0ffee)/),
);
