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
# Lowers $memory to the limits, in MiB, in the file $3 of the cgroup $2 and its ancestors below the mount point $1.
limit_by_cgroup() {
  group=${2%/}/.
  while [ "$group" != "${group%/*}" ]; do
    group=${group%/*}
    [ -r "$1$group/$3" ] && read -r bytes <"$1$group/$3" || continue
    case $bytes in '' | *[!0-9]* | ????????????????*) continue ;; esac # unlimited
    [ "$memory" -gt 0 ] && [ "$memory" -le $((bytes / 1048576)) ] || memory=$((bytes / 1048576))
  done
}
memory=0
if [ -r /proc/meminfo ]; then
  read -r _ kib _ </proc/meminfo && memory=$((kib / 1024))
elif bytes=$(sysctl -n hw.memsize 2>/dev/null); then
  memory=$((bytes / 1048576))
fi
if [ -r /proc/self/cgroup ]; then
  while IFS=: read -r _ controllers member; do
    case ,$controllers, in
      ,,) for file in memory.max memory.high; do limit_by_cgroup /sys/fs/cgroup "$member" $file; done ;;
      *,memory,*) limit_by_cgroup /sys/fs/cgroup/memory "$member" memory.limit_in_bytes ;;
    esac
  done </proc/self/cgroup
fi
# Node limits its heap to 4 GiB on any machine. The heap gets three quarters of the memory, less 256 MiB for caches and
# code. Up to 1 GiB it gets half, and at least 256 MiB, as in Node.
heap=$((memory > 1024 ? memory * 3 / 4 - 256 : memory > 512 ? memory / 2 : 256))
case "${NODE_OPTIONS:-} ${ROBUSTMQ_NODE_OPTIONS:-}" in *max[-_]old[-_]space[-_]size* | *max[-_]heap[-_]size*) heap= ;; esac
[ "$memory" -gt 0 ] || heap=
# The young generation holds in-flight messages; with the default 16 MiB, they survive a scavenge and are copied. Its
# initial size is large too, because growing from 1 MiB causes constant collections when many clients connect at startup.
# V8 gets one helper thread for compilation and GC, because four would starve the event loop on a small machine.
exec "$node" ${heap:+--max-old-space-size=$heap} ${ROBUSTMQ_NODE_OPTIONS---min-semi-space-size=16 --max-semi-space-size=32 --v8-pool-size=1} "$bundle" "$@"
