import { expect, it } from '@jest/globals';
import { formatCsvRow } from './csv.js';
import { parseUserList } from './user-list.js';

const namesOf = (text: string, column?: string) => [...parseUserList(text, 'list', { column }).lines.keys()];

it.each([
  'pump-1\n007',
  '# hall 1, left\r\n pump-1 \r\n\r\n"007"\r\n',
  'pump-1;;\n;;\n007;;\n',
  'Device ID\npump-1\n="007"\n',
  'sep=;\nSite;User Name\nBonn, north;pump-1\n"a;\n""b""";007\n',
  'Our fleet,,\n\nid,username,note\n1,pump-1,5" pipe\n2,007\n',
  '"serial"\t"site"\npump-1\ta,b\n007\t\n',
])('reads %j', (text) => expect(namesOf(text)).toEqual(['pump-1', '007']));

it.each([
  ['\n', 'list:1: the list has no names'],
  ['a\nb\na', 'list:3: "a" is also on line 1'],
  ['a\nb,c', 'list:2: the line has several columns'],
  ['Our fleet\na', 'list:1: "Our fleet" contains a space'],
  ['a\ndevice\nb', 'list:1: line 2 looks like a header'],
  ['id,name\n1,a', 'list:1: several columns may have the names'],
  ['user,site\na,"x\ny"\n,z', 'list:4: the name is empty'],
  ['site,user\nBonn, north,a', 'list:2: the line has more columns'],
  ['user,site\na;x', 'list:2: the line has another delimiter'],
  ['user\na\nuser\nb', 'list:3: the header is repeated'],
  ['a\n"b\nc', 'list:2: a quoted cell does not end'],
  ['user\nliving room\nTotal: 1', 'list:3: "Total: 1" is a result'],
  ['user\n-----\na', 'list:2: the name "-----" is the mark of a missing value'],
  ['3.56938E+14', 'list:1: a spreadsheet has rounded'],
  ['a\n#N/A', 'list:2: the name "#N/A" is a spreadsheet'],
  ['pump\u20131', 'list:1: the name contains a typographic dash'],
  ['user\n+-+\na', 'list:2: the name has no letter'],
  ['[\n  {"user_id": "a"}\n]', 'list:1: this is JSON'],
  ['user,salt\n"# a",1', 'list:2: "# a" starts with #'],
  ['x'.repeat(513), 'list:1: the name is longer'],
])('refuses %j', (text, message) => expect(() => namesOf(text)).toThrow(message));

it.each([
  ...['pump-1', 'a1', '3f2a-77', 'march-hare'].map((name) => [name, name]),
  ...['=1+A1', '+a', '-a', '@a', "'a", '007', '1e5', '12:30', 'MAR-1', 'true'].map((name) => [name, `'${name}`]),
  ['a;=b "c"', '"a;=b ""c"""'],
])('writes %s as the text %s, and reads it back', (name, cell) => {
  expect(formatCsvRow([name, 'pw1'])).toBe(`${cell},pw1\n`);
  expect(namesOf(`Nr.,password\n${cell},pw1\n`, 'nr')).toEqual([name]);
});

it('reads passwords exactly, refuses unclear ones, and warns of an unused column', () => {
  const passwordOf = (cell: string) =>
    parseUserList(`user,Password\r\na,${cell}\r\n`, 'list', { passwordColumn: 'password' }).passwords.get('a');
  expect(['x y', '" x,"""', `"'x"`, '="007"'].map(passwordOf)).toEqual(['x y', ' x,"', "'x", '007']);
  for (const cell of ['', ' x', "'x", '1.2E+11']) expect(() => passwordOf(cell)).toThrow(/list:2: .*password/);
  expect(parseUserList('user,MQTT password\na,b', 'list').remark).toContain('"MQTT password" is ignored');
});

const passwordsOf = (text: string) => [
  ...parseUserList(text, 'list', { passwordColumn: 'password' }).passwords.values(),
];

it.each([
  ...['#N/A', '#NAME?', '#DIV/0!', '#NV', '#¡VALOR!', '#Н/Д', 'Err:502'].map((cell) => [cell, "a spreadsheet's error"]),
  ...['********', '••••••', 'xxxx', '-', '#####', 'ab******'].map((cell) => [cell, 'masked']),
  ...['NULL', '\\N', 'n/a', '0', 'TBD', '<password>', '[REDACTED]', '{{pw}}'].map((cell) => [cell, 'a placeholder']),
  ...['$7$101$c2FsdA$a2V5', '$2b$12$abcdefgh', 'scrypt$1$8$1$a$b', '{SSHA}abcd'].map((cell) => [cell, 'a hash']),
  ['=B2', 'a formula'],
])('refuses the password %s', (cell, what) => {
  expect(() => passwordsOf(`user,password\na,fine-1\nb,${cell}\n`)).toThrow(`list:3: the password is ${what}`);
});

it.each([
  '#Secret!',
  '#1fan',
  '$ecret$1',
  'pa$$w0rd',
  '=x9K',
  '-Xk3f',
  'null7',
  'a*b*c',
  '00',
  'f'.repeat(32),
  'пароль',
])('accepts the password %s', (cell) => expect(passwordsOf(`user,password\na,${cell}\n`)).toEqual([cell]));

it('tells the style of a file from the ends of a password', () => {
  expect(passwordsOf('user, password\na, x1\nb, " y"\n')).toEqual(['x1', ' y']);
  expect(passwordsOf('user,password\na,x1,\nb,y1,\n')).toEqual(['x1', 'y1']);
  expect(() => passwordsOf('user,password\na,x1\nb,y1,\n')).toThrow('list:3: the line has more delimiters');
  expect(() => passwordsOf('user, password\na,  x1\n')).toThrow('a space at one end');
  expect(() => passwordsOf('user,password\na,x\u200by\nb,#N/A\nc,\n')).toThrow(/invisible.*also refused: line 3, 4/);
});

const HEADERS = { name: 'user_id', claim: 'tenant', salt: 'salt', password: 'password' } as const;
const KINDS = ['name', 'claim', 'salt', 'password'] as const;

/** Returns what is stored for a cell of EMQX's file, whose other cells are plain. */
function stored(kind: keyof typeof HEADERS, cell: string): string | undefined {
  const row = KINDS.map((one) => (one === kind ? cell : `some-${one}`));
  const text = `${KINDS.map((one) => HEADERS[one])}\n${row}\n`;
  const list = parseUserList(text, 'list', { column: 'user_id', passwordColumn: 'password' });
  if (kind === 'name') return [...list.lines.keys()][0];
  return (kind === 'password' ? list.passwords : list.column(HEADERS[kind], kind)).get('some-name');
}

it.each([
  ...[
    'NULL',
    '"NULL"',
    'null',
    '\\N',
    'NaN',
    'None',
    'undefined',
    'N/A',
    '(null)',
    '<NA>',
    '[NULL]',
    '(blank)',
    '-',
    '#####',
  ],
  ...['#N/A', '#REF!', 'Err:502', '1.2E+11', '01-Mar', '=B2', '\\x6162', "b'ab'", "'007"],
])('no kind of cell stores %s', (cell) => {
  for (const kind of KINDS) expect(() => stored(kind, cell)).toThrow(new RegExp(`^list:2: .*the ${kind}`));
});

it.each(['NA', '0', 'none', 'true'])('%s is a name, a claim or a salt, but no password', (cell) => {
  expect((['name', 'claim', 'salt'] as const).map((kind) => stored(kind, cell))).toEqual([cell, cell, cell]);
  expect(() => stored('password', cell)).toThrow('the password is a placeholder');
});

it.each([' lead', 'trail ', "'quote", 'a,b;c', '"quoted"', 'a"b', '007', 'Zähler'])('%j arrives unchanged', (value) => {
  for (const kind of KINDS) expect(stored(kind, `"${value.replaceAll('"', '""')}"`)).toBe(value);
});

it('refuses unquoted spaces except around a claim, and reads the text form of an export', () => {
  for (const kind of ['name', 'salt'] as const) expect(() => stored(kind, ' a')).toThrow('a space at one end');
  expect([stored('claim', ' a '), stored('claim', '="007"')]).toEqual(['a', '007']);
  expect(() => stored('claim', 'ac\u200bme')).toThrow('list:2: the claim contains');
});

it.each(['salt', 'salt_hex', 'Password Salt', 'is_superuser', 'hash_algorithm', 'iterations'])(
  'the column %s says that a digest is no password',
  (header) => {
    const list = (password: string) => `user,password,${header}\na,${password},\n`;
    for (const digest of ['0f'.repeat(32), `${'Zm9v'.repeat(10)}Zm8=`])
      expect(() => passwordsOf(list(digest))).toThrow(/list:2: .*is a hash.*--hash/);
    expect(passwordsOf(list('k7-river'))).toEqual(['k7-river']);
    expect(parseUserList(list('k7-river'), 'list').remark).toContain('--hash');
  },
);

it.each(['password_sha256', 'SHA-1', 'md5', 'pbkdf2', 'encrypted_password', 'crypted_password'])(
  'refuses a hash under the header %s',
  (passwordColumn) => {
    const list = `user,${passwordColumn}\na,${'0f'.repeat(32)}\n`;
    expect(() => parseUserList(list, 'list', { passwordColumn })).toThrow(/list:2: .*is a hash.*--hash/);
  },
);

it.each(['decrypted_password', 'unencrypted', 'crypto_key', 'shared_secret'])(
  'accepts a hexadecimal password under the header %s',
  (passwordColumn) => {
    const list = `user,${passwordColumn}\na,${'0f'.repeat(32)}\n`;
    expect(parseUserList(list, 'list', { passwordColumn }).passwords.size).toBe(1);
  },
);

it('refuses a password that is stored with its salt, but not one beside the hash of something else', () => {
  expect(() => passwordsOf('user,password,salt\na,k7-rivera1,a1\n')).toThrow('includes the salt');
  expect(passwordsOf(`user,password,firmware_hash\na,${'f'.repeat(32)},1\n`)).toEqual(['f'.repeat(32)]);
});
