// Prints a page of the manual from the executable's assets.
import { getAsset, getAssetKeys } from 'node:sea';

/** `page` is a name such as `reference/memory`, or the target of a link in another page. The default is the index. */
export function printManual(page = 'README') {
  const names = getAssetKeys().flatMap((key) => /^docs\/(.+)\.md$/.exec(key)?.[1] ?? []);
  const wanted = page.replace(/^(\.\.\/|docs\/)+|(\.md)?(#.*)?$/g, '');
  const name = [wanted, `reference/${wanted}`].find((one) => names.includes(one));
  if (name === undefined) {
    console.error(`robust-server: the manual has no page "${page}". For its index, run robust-server --manual`);
    process.exitCode = 64;
  } else {
    console.log(getAsset(`docs/${name}.md`, 'utf8').trimEnd());
  }
}
