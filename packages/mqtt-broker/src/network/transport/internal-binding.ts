// Node's internal bindings have no stable API, so they are used only on Linux and on the versions that the tests cover.

export const NODE_MAJOR_MAX = 26;

/** Returns undefined where the binding must not or cannot be used. */
export function internalBinding<Binding>(name: 'stream_wrap' | 'tcp_wrap'): Binding | undefined {
  if (process.platform !== 'linux' || Number.parseInt(process.versions.node, 10) > NODE_MAJOR_MAX) return undefined;
  if ('deno' in process.versions) return undefined; // Deno has the bindings, but not libuv's handles
  const getBinding: unknown = Reflect.get(process, 'binding');
  // With --pending-deprecation, Node wraps the function in one that prints a warning.
  if (typeof getBinding !== 'function' || getBinding.name === 'deprecated') return undefined;
  try {
    return getBinding(name);
  } catch {
    return undefined; // the permission model denies the call
  }
}
