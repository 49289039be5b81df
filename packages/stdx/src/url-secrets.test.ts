import { expect, it } from '@jest/globals';
import { maskUrl, maskUrlsIn, maskWebhookUrl, withBasicAuth } from './url-secrets.js';

it.each([
  ['postgres://ann:se#c/r@et@db:5432/plant', 'postgres://ann:********@db:5432/plant'],
  ['redis://:secret@db', 'redis://:********@db'],
  ['https://example.com/in?a=1&access_token=secret&b=2', 'https://example.com/in?a=1&access_token=********&b=2'],
  ['https://example.com/write?db=a&u=ann&p=secret&x=1', 'https://example.com/write?db=a&u=ann&p=********&x=1'],
  [
    'https://example.com/?code=a&auth=b&jwt=c&zipcode=1',
    'https://example.com/?code=********&auth=********&jwt=********&zipcode=1',
  ],
  ['https://token@example.com/in', 'https://********@example.com/in'],
  ['https://token:@example.com/in', 'https://********@example.com/in'],
  ['https://ann@example.com:secret@example.com/in', 'https://********@example.com:********@example.com/in'],
  ['mqtt://[::1]:1883/path', 'mqtt://[::1]:1883/path'],
  ['mqtt://ann@broker:1883', 'mqtt://ann@broker:1883'],
])('%s is shown as %s', (url, masked) => {
  expect(maskUrl(url)).toBe(masked);
  expect(maskUrlsIn(`cannot reach ${url}: ask ann@example.com`)).toBe(`cannot reach ${masked}: ask ann@example.com`);
});

it('masks a bearer token that gRPC quotes', () => {
  expect(maskUrlsIn('Metadata string value "Bearer se"cr\u00e9t" contains illegal characters')).toBe(
    'Metadata string value "Bearer ********" contains illegal characters',
  );
});

it('masks a malformed URL', () => {
  expect(['ann:secret@db', 'http:/ann:two words@db'].map(maskUrl)).toEqual([
    'ann:********@db',
    'http:/ann:********@db',
  ]);
});

it('moves the credentials of a URL into a header', () => {
  const { url, headers } = withBasicAuth(new URL('https://ann:gr\u00fcn%23100%@example.com/a'));
  expect(url.href).toBe('https://example.com/a');
  expect(headers).toEqual({ authorization: `Basic ${Buffer.from('ann:gr\u00fcn#100%').toString('base64')}` });
});

it.each([
  ['https://hooks.example/services/T0/B0/secret', 'https://hooks.example/********'],
  ['HTTP://ann:secret@hooks.example:81?id=secret', 'HTTP://ann:********@hooks.example:81/********'],
  ['https://hooks.example:443/a@secret/more', 'https://********'],
  ['https://hooks.example/', 'https://hooks.example/'],
  ['postgres://ann:secret@db/plant', 'postgres://ann:********@db/plant'],
])('masks the path of the webhook %s', (url, masked) => {
  expect(maskWebhookUrl(url)).toBe(masked);
});
