/** Returns the `npx mqtt` options for connecting to a listener URL such as `mqtt://127.0.0.1:1883`. */
export function clientOptions(url: string): string {
  const [, scheme, host = '', port, path = ''] = /^(\w+):\/\/(.+):(\d+)(\/.*)?$/.exec(url) ?? [];
  return [
    ...(scheme === 'mqtt' ? [] : ['-l', scheme]),
    '-h',
    quoted(scheme?.startsWith('ws') ? host : host.replace(/^\[|\]$/g, '')),
    '-p',
    port,
    ...(path === '' ? [] : ['--path', quoted(path)]),
  ].join(' ');
}

const quoted = (word: string): string => (/^[\w./:-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`);
