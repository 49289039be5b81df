// Presents the assets as modules, as if the executable were a directory, so that each is still loaded on first use.
import { createRequire, registerHooks } from 'node:module';
import { getAssetKeys, getRawAsset } from 'node:sea';
import { pathToFileURL } from 'node:url';

const INSIDE = `${pathToFileURL(process.execPath)}/`;
/** The import() of an executable's entry point reaches only Node's own modules. */
const IMPORTER = `${INSIDE}importer.mjs`;

/** Runs the module at `path`: an asset, or else `source`. */
export function runModule(path, source) {
  const { href: main } = pathToFileURL(path);
  const assets = new Map(getAssetKeys().map((key) => [INSIDE + key, key]));
  const sources = new Map([[IMPORTER, `import(${JSON.stringify(main)});`]]);
  if (source !== undefined) sources.set(main, source);
  const isEmbedded = (url) => assets.has(url) || sources.has(url);
  registerHooks({
    resolve(name, context, next) {
      // A plug-in gets its own copy of a driver, as with the archives.
      if (!context.parentURL?.startsWith(INSIDE)) return next(name, context);
      const url = [new URL(name, INSIDE).href, `${INSIDE}node_modules/${name}/index.mjs`].find(isEmbedded);
      return url === undefined ? next(name, context) : { url, shortCircuit: true };
    },
    load(url, context, next) {
      if (!isEmbedded(url)) return next(url, context);
      const text = sources.get(url) ?? Buffer.from(getRawAsset(assets.get(url))).toString();
      return { format: 'module', source: text, shortCircuit: true };
    },
  });
  createRequire(`${INSIDE}main.cjs`)('./importer.mjs');
}
