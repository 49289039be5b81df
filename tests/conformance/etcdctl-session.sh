#!/usr/bin/env bash
# Runs an etcdctl session, and prints each command with its normalised output and exit code.
#   etcdctl-session.sh ENDPOINTS SCRATCH yes|no
set -uo pipefail
endpoints="$1"
scratch="$(mktemp -d "$2/session.XXXXXX")"
perf="$3"
here="$(cd "$(dirname "$0")" && pwd)"
first="${endpoints%%,*}"
ctl() { etcdctl --endpoints="$endpoints" --command-timeout=5s "$@"; }
revision() { ctl -w json get revision-of-this | sed 's/.*"revision":\([0-9]*\).*/\1/'; }
base="$(revision)"
tidy() { node "$here/normalise.mjs" --base "$base"; }

# run COMMAND…: prints and runs the command, and forwards stdin unless it is a terminal.
run() {
  { echo "$ etcdctl $*"; ctl "$@" 2>&1; echo "=> $?"; } </dev/null | tidy
}
feed() {
  local text="$1"; shift
  echo "$ etcdctl $* <<< $(printf %q "$text")"
  { printf "$text" | ctl "$@" 2>&1; echo "=> ${PIPESTATUS[1]}"; } | tidy
}
# shown NAME COMMAND…: for commands whose arguments differ from cluster to cluster.
shown() {
  local name="$1"; shift
  echo "$ etcdctl $name"
  { ctl "$@" 2>&1; echo "=> $?"; } </dev/null | tidy
}
at() { echo $((base + $1)); }

echo "# keys"
run put a 1                                      # base + 1
run put a 2 --prev-kv                            # base + 2
run put b/1 one
run put b/2 two
run put b/3 three                                # base + 5
run get a
run get missing
run get b/ --prefix
run get b/ --prefix --keys-only
run get b/ --prefix --print-value-only
run get b/ --prefix --limit=2
run get b/ --prefix --sort-by=KEY --order=DESCEND
run get b/ --prefix --sort-by=VALUE
run get b/ --prefix --sort-by=MODIFY --order=DESCEND --limit=1
run get b/1 b/3
run get b/2 --from-key --limit=2 --keys-only
run get b/ --prefix --order=ASCEND --sort-by=CREATE
run get b/3 b/1
run -w json get a
run -w json get b/ --prefix
run -w json get b/ --prefix --limit=1 --keys-only
run -w fields get b/1 --consistency=s
shown "get a --rev=BASE+1" get a --rev="$(at 1)"
shown "-w json get a --rev=BASE+1" -w json get a --rev="$(at 1)"
run get a --hex
feed 'from stdin' put c
run get c
run put c --ignore-value
run put nothing --ignore-value
run put c x --ignore-lease
run put '' x
run -w json put a 3
run del c
run del missing
run -w json del b/3 --prev-kv
run put d/1 x
run put d/2 y
run del d/1 d/2
run del d/ --prefix
run del b/ --prefix --prev-kv
run get b/ --prefix

echo "# transactions"
feed 'value("a") = "3"\n\nput a 4\nput t 1\nget a\n\nget a\n\n' txn
feed 'value("a") = "3"\n\nput a 5\n\nget a\nget t\n\n' txn
feed 'create("t") > "0"\nver("t") = "1"\nmod("missing") = "0"\n\ndel t\nget t\n\nput no 1\n\n' txn
feed 'create("t") > "0"\n\nput x 1\nput x 2\n\n\n' txn
feed '\nput x 1\nput x 2\n\n\n' txn
feed '\nget a\nget a\n\n\n' txn
feed 'value("missing") != "1"\n\nput never 1\n\nput otherwise 1\n\n' txn

echo "# watches"
start="$(revision)"
for i in 1 2 3; do ctl put "w/$i" "$i" >/dev/null; done
ctl put w/1 again >/dev/null
ctl del w/ --prefix >/dev/null
printf 'value("a") != "x"\n\nput w/x 1\nput w/y 2\n\n\n' | ctl txn >/dev/null
ctl put w/2 end >/dev/null
# until_said FILE WORDS: waits for WORDS. Output is ordered, so all earlier output is then present too.
until_said() { for _ in $(seq 600); do grep -qE "$2" "$1" && return; sleep 0.1; done; echo "(never said: $2)"; }
watch() { # NAME ARGUMENTS…: what is shown up to the change that says "end"
  local name="$1" shown="$scratch/watched"; shift
  echo "$ etcdctl watch $name"
  : >"$shown" # the background job may not have emptied it when it is first searched
  etcdctl --endpoints="$endpoints" watch "$@" >"$shown" 2>&1 </dev/null &
  local pid=$!
  until_said "$shown" '^end$|"ZW5k"'
  kill "$pid" && wait "$pid" 2>/dev/null
  tidy <"$shown"
}
watch "w/ --prefix --rev=START+1" w/ --prefix --rev=$((start + 1))
watch "w/ --prefix --prev-kv --rev=START+4" w/ --prefix --prev-kv --rev=$((start + 4))
watch "w/2 --rev=START+1" w/2 --rev=$((start + 1))
watch "-w json w/ --prefix --rev=START+5" -w json w/ --prefix --rev=$((start + 5))
echo "$ etcdctl watch live --prefix, from now on"
etcdctl --endpoints="$endpoints" watch live --prefix >"$scratch/live" 2>&1 </dev/null &
watcher=$!
# Wait until the watch is established. The writes for this are excluded, because revisions count from $base.
for _ in $(seq 600); do ctl put live/ready yet >/dev/null; base=$((base + 1)); grep -q yet "$scratch/live" && break; done
ctl put live/1 first >/dev/null
ctl put elsewhere x >/dev/null
ctl del live/1 >/dev/null
ctl put live/1 end >/dev/null
until_said "$scratch/live" '^end$'
kill "$watcher" && wait "$watcher" 2>/dev/null
sed -n '/^live\/1$/,$p' "$scratch/live" | tidy

echo "# leases"
lease="$(ctl lease grant 60 | sed 's/lease \([0-9a-f]*\) granted.*/\1/')"
shown "lease grant 60" lease grant 60
run lease grant 0
run lease grant 1
run lease grant 9999999999
shown "put l/1 x --lease=ID" put l/1 x --lease="$lease"
shown "put l/2 x --lease=ID" put l/2 x --lease="$lease"
shown "put l/2 y (takes it off the lease)" put l/2 y
shown "lease timetolive ID" lease timetolive "$lease"
shown "lease timetolive ID --keys" lease timetolive "$lease" --keys
shown "lease keep-alive ID --once" lease keep-alive "$lease" --once
echo "$ etcdctl lease list, and whether it is there"
ctl lease list | grep -c "$lease"
shown "lease revoke ID" lease revoke "$lease"
run get l/ --prefix
shown "lease revoke ID again" lease revoke "$lease"
shown "lease timetolive ID of a revoked" lease timetolive "$lease"
shown "lease keep-alive ID --once of a revoked" lease keep-alive "$lease" --once
run put l/3 x --lease=abcdef
short="$(ctl lease grant 1 | sed 's/lease \([0-9a-f]*\) granted.*/\1/')"
ctl put l/short x --lease="$short" >/dev/null
echo "$ a key whose lease runs out"
for _ in $(seq 240); do [ -z "$(ctl get l/short)" ] && break; sleep 0.25; done
run get l/short

echo "# locks and elections, which etcdctl builds of the above"
run lock a-lock echo held
echo "$ etcdctl elect, two candidates"
etcdctl --endpoints="$endpoints" elect an-office first >"$scratch/elected" 2>/dev/null &
candidate=$!
for _ in $(seq 600); do [ -s "$scratch/elected" ] && break; sleep 0.1; done
sed -n 2p "$scratch/elected"
kill -INT "$candidate" && wait "$candidate"

echo "# compaction"
newest="$(revision)"
shown "compaction NEWEST-2" compaction $((newest - 2))
shown "compaction NEWEST-2 again" compaction $((newest - 2))
shown "compaction NEWEST+100" compaction $((newest + 100))
shown "get a --rev=NEWEST-10" get a --rev=$((newest - 10))
shown "get a --rev=NEWEST+100" get a --rev=$((newest + 100))
shown "get a --rev=NEWEST-2" get a --rev=$((newest - 2))
echo "$ etcdctl watch a --rev=1, compacted"
timeout 60 etcdctl --endpoints="$endpoints" watch a --rev=1 2>&1 </dev/null | sed 's/revision [0-9]*/revision N/' | tidy
shown "compaction NEWEST --physical" compaction "$newest" --physical

echo "# the cluster"
run member list
run -w json member list
run endpoint health
run -w json endpoint status
echo "$ etcdctl endpoint hashkv: how many answers, how many hashes"
ctl -w json endpoint hashkv | node -e '
  const rows = JSON.parse(require("node:fs").readFileSync(0, "utf8"));
  console.log(rows.length, new Set(rows.map((row) => row.HashKV.hash)).size);'
# id_of leader|follower: prints the member id in hexadecimal, as etcdctl expects it.
id_of() {
  ctl -w json endpoint status | node -e '
    const text = require("node:fs").readFileSync(0, "utf8").replace(/("(?:leader|member_id)":)(\d+)/g, "$1\"$2\"");
    const rows = JSON.parse(text).map((row) => row.Status);
    const wanted = process.argv[1] === "leader";
    const row = rows.find(({ leader, header }) => (leader === header.member_id) === wanted);
    console.log(BigInt(row.header.member_id).toString(16));' "$1"
}
follower="$(id_of follower)"
shown "move-leader to a follower" move-leader "$follower"
[ "$(id_of leader)" = "$follower" ] && echo "it leads" || echo "it does not lead"
echo "$ etcdctl move-leader, asked of a follower only"
ctl -w json endpoint status >"$scratch/status"
lonely="$(node -e '
  const text = require("node:fs").readFileSync(process.argv[1], "utf8").replace(/("(?:leader|member_id)":)(\d+)/g, "$1\"$2\"");
  console.log(JSON.parse(text).find(({ Status: { leader, header } }) => leader !== header.member_id).Endpoint);' "$scratch/status")"
{ etcdctl --endpoints="$lonely" move-leader "$follower" 2>&1; echo "=> $?"; } | tidy
shown "move-leader to nobody" move-leader abcdef0123456789
run alarm list
run alarm disarm
run defrag
shown "member add one --learner" member add one --peer-urls=http://127.0.0.1:1 --learner
echo "$ etcdctl member list, with it"
ctl member list | tidy | sort
added="$(ctl member list | grep -v ', started,' | sed 's/,.*//')"
shown "member promote ID of one that was never there" member promote "${added:-abc}"
shown "member update ID" member update "${added:-abc}" --peer-urls=http://127.0.0.1:2
shown "member remove ID" member remove "${added:-abc}"
shown "member remove ID of nobody" member remove abcdef0123456789
run member list
run -w fields endpoint status
run endpoint health
echo "$ etcdctl snapshot save"
{ etcdctl --endpoints="$first" --command-timeout=5s snapshot save "$scratch/snapshot.db" 2>/dev/null; echo "=> $?"; } | tidy
[ -s "$scratch/snapshot.db" ] && echo "a file was written" || echo "no file was written"
ls "$scratch" | grep -c 'snapshot.db.part'
echo "$ etcdctl snapshot status"
etcdctl snapshot status "$scratch/snapshot.db" >/dev/null 2>&1; echo "=> $?"

echo "# many at once"
echo "$ etcdctl put, eight at a time"
for i in $(seq 8); do (for j in $(seq 5); do ctl put "many/$i/$j" "$(head -c 256 /dev/zero | tr '\0' x)"; done) & done >"$scratch/oks"
wait
grep -c OK "$scratch/oks"
echo "$ etcdctl get many/ --prefix, counted"
ctl get many/ --prefix --keys-only | grep -c many
if [ "$perf" = yes ]; then
  # Only completion is compared, not the speed of the machine. The measurements are printed at the end.
  echo "$ etcdctl check perf --load=s: how many verdicts"
  etcdctl --endpoints="$endpoints" check perf --load=s 2>&1 | tr '\r' '\n' >"$2/perf-$first.txt"
  grep -cE '^(PASS|FAIL)$' "$2/perf-$first.txt"
fi
exit 0
