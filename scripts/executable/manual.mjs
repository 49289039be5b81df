// Prints a page of the manual, or a monitoring file to which it links, from the executable's assets.
import { basename } from 'node:path';
import { getAsset, getAssetKeys } from 'node:sea';

/** `page` is a name such as `reference/memory`, or the target of a link in another page. The default is the index. */
export function printManual(page = 'README') {
  const wanted = page.replace(/^(\.\.\/|docs\/)+|(\.md)?(#.*)?$/g, '');
  const candidates = [`docs/${wanted}.md`, `docs/reference/${wanted}.md`, `packaging/monitoring/${basename(wanted)}`];
  const name = candidates.find((one) => getAssetKeys().includes(one));
  if (name === undefined) {
    console.error(`robust-server: the manual has no page "${page}". For its index, run robust-server --manual`);
    process.exitCode = 64;
  } else {
    console.log(getAsset(name, 'utf8').trimEnd());
  }
}
