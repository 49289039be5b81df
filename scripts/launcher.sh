#!/bin/sh
# Locates the bundle (in the parent directory or ../lib) and execs node, so that the server receives signals and
# keeps the process id. ROBUSTMQ_NODE overrides the node binary, and ROBUSTMQ_NODE_OPTIONS its options.
set -e
self=$0
while [ -h "$self" ]; do
  target=$(readlink "$self")
  case $target in
    /*) self=$target ;;
    *) self=$(dirname "$self")/$target ;;
  esac
done
home=$(cd -P "$(dirname "$self")/.." && pwd)
bundle=$home/lib/@APP@.mjs
[ -f "$bundle" ] || bundle=$home/@APP@.mjs
# The Debian package has its own Node.
node=$home/lib/node
[ -x "$node" ] || node=node
node=${ROBUSTMQ_NODE:-$node}
if ! command -v "$node" >/dev/null 2>&1; then
  echo "@APP@: Node.js 20.19 or newer is needed and '$node' is not found: install it, or set ROBUSTMQ_NODE to its path" >&2
  exit 69
fi
# libuv's pool of 4 threads is shared by disk I/O, DNS and cryptography. A slow fsync must not block the rest.
export UV_THREADPOOL_SIZE="${UV_THREADPOOL_SIZE:-16}"
# glibc returns buffers of this size to the system as soon as they are freed. By default it raises the threshold to the
# largest freed buffer, and then never releases the memory that slow consumers used.
export MALLOC_MMAP_THRESHOLD_="${MALLOC_MMAP_THRESHOLD_:-131072}"
# Node 22.1 and newer cache compiled code in this directory, which speeds up startup. It is used only if the current user
# owns it, because root may have the HOME of another user, who could inject code. It is cleared at 64 MiB, because
# each installation adds its own files.
compiled=${HOME:-}/.cache/robustmq/compiled
is_small() { [ "${1:-0}" -lt 65536 ]; }
if [ -z "${NODE_COMPILE_CACHE:-}" ] && [ -n "${HOME:-}" ] && [ -O "$HOME" ] && [ -w "$HOME" ]; then
  is_small $(du -sk "$compiled" 2>/dev/null) || rm -rf "$compiled" 2>/dev/null || true # another process may be writing to it
  export NODE_COMPILE_CACHE="$compiled"
fi
# The young generation holds in-flight messages; with the default 16 MiB, they survive a scavenge and are copied. Its
# initial size is large too, because growing from 1 MiB causes constant collections when many clients connect at startup.
# V8 gets one helper thread for compilation and GC, because four would starve the event loop on a small machine.
exec "$node" ${ROBUSTMQ_NODE_OPTIONS---min-semi-space-size=16 --max-semi-space-size=32 --v8-pool-size=1} "$bundle" "$@"
