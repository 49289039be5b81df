import { resolve } from 'node:path';
import { describe, expect, it } from '@jest/globals';
import fc from 'fast-check';
import { decodePem, decodeText, decodeWithoutComments, readPemFile, TextError } from './text-file.js';

const TEXT = '# Türen\r\nbob = "Grüße 🚪"\n';

function utf16be(text: string): Buffer {
  return Buffer.from(text, 'utf16le').swap16();
}

it('names the absolute path of a missing PEM file', async () => {
  await expect(readPemFile('missing.pem')).rejects.toMatchObject({
    message: expect.stringContaining(resolve('missing.pem')),
  });
});

describe('A text file', () => {
  it.each([
    ['UTF-8', Buffer.from(TEXT)],
    ['UTF-8 with a mark', Buffer.from(`\ufeff${TEXT}`)],
    ['UTF-16 with a mark, as Windows writes it', Buffer.from(`\ufeff${TEXT}`, 'utf16le')],
    ['UTF-16 with a mark, the other way round', utf16be(`\ufeff${TEXT}`)],
  ])('in %s is read', (_name, bytes) => {
    expect(decodeText(bytes, 'f')).toBe(TEXT);
  });

  it('is split into lines, even at a lone carriage return', () => {
    expect(decodeText(Buffer.from('# a comment\rann:x\r'), 'f')).toBe('# a comment\nann:x\n');
    expect(decodePem(Buffer.from('-----BEGIN\rAAAA\r')).toString()).toBe('-----BEGIN\nAAAA\n');
  });

  it.each([
    ['Windows-1252', Buffer.from('a\nbob:Grüße\nb', 'latin1'), 'users:2: not UTF-8'],
    ['Windows-1252, in its last line', Buffer.from('a\nb\nü', 'latin1'), 'users:3: not UTF-8'],
    ['UTF-16 without a mark', Buffer.from('a\nb', 'utf16le'), 'users:1: a NUL character'],
    ['UTF-16 that was cut', Buffer.from('\ufeffa\nb', 'utf16le').subarray(0, -1), 'users:2: not UTF-8.*damaged'],
    ['UTF-32', Buffer.from('fffe0000610000000a000000', 'hex'), 'users:1: a NUL character'],
  ])('in %s is rejected with the line and a remedy, without showing its content', (_name, bytes, message) => {
    for (const decode of [decodeText, decodeWithoutComments]) {
      const read = () => decode(bytes, 'users');
      expect(read).toThrow(TextError);
      expect(read).toThrow(new RegExp(`^${message}.*: save it as UTF-8$`));
    }
  });

  it('may contain the replacement character', () => {
    expect(decodeText(Buffer.from('# T\ufffdren'), 'f')).toBe('# T\ufffdren');
  });

  it.each([
    ['Windows-1252', Buffer.concat([Buffer.from('# Türen\n # Büro\n', 'latin1'), Buffer.from('topic ü/#\n')])],
    ['Windows-1252, after a mark', Buffer.from('\xef\xbb\xbf# Türen\n# Büro\ntopic \xc3\xbc/#\n', 'latin1')],
    ['UTF-16', Buffer.from('\ufeff# Türen\n# Büro\ntopic ü/#\n', 'utf16le')],
    ['UTF-8, with a line separator', Buffer.from('# not\u2028topic a\n#\ntopic ü/#\n')],
  ])('keeps its other lines and their numbers if it has comments in %s', (_name, bytes) => {
    expect(decodeWithoutComments(bytes, 'f')).toBe('#\n#\ntopic ü/#\n');
  });

  it('of any bytes is either text without a NUL, or rejected with a valid line number', () => {
    fc.assert(
      fc.property(fc.uint8Array({ maxLength: 64 }), (given) => {
        const bytes = Buffer.from(given);
        try {
          expect(decodeText(bytes, 'f')).not.toContain('\0');
        } catch (error) {
          if (!(error instanceof TextError)) throw error;
          const line = Number(/^f:(\d+): /.exec(error.message)?.[1]);
          expect(line).toBeGreaterThan(0);
          expect(line).toBeLessThanOrEqual(bytes.filter((byte) => byte === 0x0a || byte === 0x0d).length + 1);
        }
      }),
      { seed: 1, numRuns: 2000 },
    );
  });
});

describe('A PEM file', () => {
  const PEM = '-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n';
  it('is read with any byte-order mark, and with a comment in any encoding', () => {
    for (const bytes of [Buffer.from(`\ufeff${PEM}`), Buffer.from(`\ufeff${PEM}`, 'utf16le')])
      expect(decodePem(bytes).toString()).toBe(PEM);
    const commented = Buffer.concat([Buffer.from('Gerät\n', 'latin1'), Buffer.from(PEM)]);
    expect(decodePem(commented)).toEqual(commented);
  });

  it.each([
    ['indented', PEM.replace(/^(?=.)/gm, '  ')],
    ['on one line', PEM.replaceAll('\n', ' ')],
    ['copied from JSON', JSON.stringify(PEM)],
    ['after the mark of a second file', `# first\n\ufeff${PEM}`],
  ])('has its block on separate lines when it is %s', (_name, text) => {
    expect(decodePem(Buffer.from(text)).toString()).toContain(`${text.startsWith('-') ? '' : '\n'}${PEM}`);
  });

  it('is read if `cat` joined two blocks on one line', () => {
    expect(decodePem(Buffer.from(PEM.trimEnd() + PEM)).toString()).toBe(PEM + PEM);
  });
});
