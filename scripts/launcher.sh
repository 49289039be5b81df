#!/bin/sh
# Locates the bundle (in the parent directory or ../lib) and execs node, so that the server receives signals and
# keeps the process id. ROBUSTMQ_NODE overrides the node binary, and ROBUSTMQ_NODE_OPTIONS its options.
# scripts/launcher-values.mjs has the values that all launchers share, and their reasons.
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
bundle=$home/lib/__APP__.mjs
[ -f "$bundle" ] || bundle=$home/__APP__.mjs
# Commands run through a program that caches their bytecode.
case ${1:--} in
  __SERVER_COMMANDS__ | -*) ;;
  *) [ ! -f "${bundle%.mjs}.command.mjs" ] || bundle=${bundle%.mjs}.command.mjs ;;
esac
# The Debian package and the self-contained archive have their own Node.
node=$home/lib/node
[ -x "$node" ] || node=node
node=${ROBUSTMQ_NODE:-$node}
if ! command -v "$node" >/dev/null 2>&1; then
  echo "__APP__: Node.js 20.19, or 22.3 or newer, is needed and '$node' is not found: install it, or set ROBUSTMQ_NODE to its path" >&2
  exit 69
fi
export UV_THREADPOOL_SIZE="${UV_THREADPOOL_SIZE:-__THREADS__}"
export MALLOC_MMAP_THRESHOLD_="${MALLOC_MMAP_THRESHOLD_:-__MMAP_THRESHOLD__}"
compiled=${HOME:-}/__COMPILE_CACHE__
is_small() { [ "${1:-0}" -lt __COMPILE_CACHE_KIB__ ]; }
# Node runs the cached code of whoever can write there.
is_private() { [ -O "$1" ] && [ -w "$1" ] && case $(ls -ndL "$1") in d????-??-*) ;; *) false ;; esac; }
if [ -z "${NODE_COMPILE_CACHE:-}" ] && is_private "${HOME:-}"; then
  is_small $(du -sk "$compiled" 2>/dev/null) || rm -rf "$compiled" 2>/dev/null || true # another process may be writing to it
  export NODE_COMPILE_CACHE="$compiled"
fi
# Lowers $memory, in MiB, to $1 bytes.
limit_to() {
  case $1 in '' | *[!0-9]* | ????????????????*) return 0 ;; esac # unlimited
  [ "$memory" -gt 0 ] && [ "$memory" -le $(($1 / 1048576)) ] || memory=$(($1 / 1048576))
}
# Applies the file $3 of the cgroup $2 and of its ancestors below the mount point $1. $4 selects a field of the file.
limit_by_cgroup() {
  group=${2%/}/.
  while [ "$group" != "${group%/*}" ]; do
    group=${group%/*}
    [ -r "$1$group/$3" ] || continue
    while read -r line; do limit_to "${line#"${4:-} "}"; done <"$1$group/$3"
  done
}
memory=0
if [ -r /proc/meminfo ]; then
  read -r _ kib _ </proc/meminfo && memory=$((kib / 1024))
elif bytes=$(sysctl -n hw.memsize 2>/dev/null); then
  limit_to "$bytes"
fi
if [ -r /proc/self/cgroup ]; then
  while IFS=: read -r _ controllers member; do
    case ,$controllers, in
      ,,) for file in memory.max memory.high; do limit_by_cgroup /sys/fs/cgroup "$member" $file; done ;;
      *,memory,*)
        limit_by_cgroup /sys/fs/cgroup/memory "$member" memory.limit_in_bytes
        # Includes the ancestors that a container cannot see, such as its ECS task.
        limit_by_cgroup /sys/fs/cgroup/memory "$member" memory.stat hierarchical_memory_limit
        ;;
    esac
  done </proc/self/cgroup
fi
case ${ROBUSTMQ_MEMORY_LIMIT_MIB:-} in
  '') ;;
  0* | *[!0-9]* | ?????????*) echo "__APP__: __INVALID_LIMIT__" >&2 && exit 64 ;;
  *) memory=$ROBUSTMQ_MEMORY_LIMIT_MIB ;;
esac
heap=
if [ "$memory" -gt 0 ]; then
  export ROBUSTMQ_MEMORY_LIMIT_MIB="$memory"
  heap=$((__HEAP_MIB__))
  # A 32-bit process has about 3 GiB of addresses, however much memory there is. Byte 4 of an ELF file is its class.
  if [ "$heap" -gt 1024 ] && [ "$(od -An -j4 -N1 -tx1 "$(command -v "$node")" 2>/dev/null)" = ' 01' ]; then heap=1024; fi
fi
case "${NODE_OPTIONS:-} ${ROBUSTMQ_NODE_OPTIONS:-}" in *max[-_]old[-_]space[-_]size* | *max[-_]heap[-_]size*) heap= ;; esac
options='__NODE_OPTIONS__'
if [ -n "$heap" ] && [ "$memory" -le __SMALL_MEMORY_MIB__ ]; then options="$options __SMALL_MEMORY_OPTIONS__"; fi
exec "$node" ${heap:+--max-old-space-size=$heap} ${ROBUSTMQ_NODE_OPTIONS-$options} "$bundle" "$@"
