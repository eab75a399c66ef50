#!/usr/bin/env bash
# run_volumes.sh DIR: a cluster of one on real mounts. It waits while its volume is missing, empty or set back. A move, a
# recovery, a restore and a deleted directory need no further step.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=../lib/run.sh
. "$(dirname "$(readlink -f "$0")")/../lib/run.sh"
usage='run_volumes.sh DIR, where DIR holds the role scripts'
(($# == 1)) || set --
need_programs
required=1
begin "$@" 1

mkdir "$RESULTS/host"
mount -t tmpfs tmpfs "$RESULTS/host" || skip "cannot mount a file system"
cd "$RESULTS/host"
mkdir volume first second
"$paxos" -q init --data volume/%i 127.0.0.1 >/dev/null

boot() {
    : >"$RESULTS/logs/node.log"
    launch node "$paxos" node 1 paxos.conf
}
# serves VALUE...: the node takes the last of these values, and then has all of them. It ends afterwards.
serves() {
    timeout "$time_limit" "$paxos" -q client auto paxos.conf <<<"${*: -1}" || fail "the node does not take ${*: -1}"
    [[ $("$paxos" -q learner auto paxos.conf --until-now | xargs) == "$*" ]] || fail "the order is not $*"
    "$paxos" -q backup paxos.conf "${*: -1}.backup" >/dev/null
    stop node
}
# waits PATTERN: the node says this, and does not become ready.
waits() {
    await said node "$1"
    if "$paxos" -q ready 1 paxos.conf --wait 2s 2>/dev/null; then fail "the node is ready, although it says: $1"; fi
}

boot
serves a
cp -a volume/1 first
mount --bind first volume
boot
serves a moved

umount volume
touch before
boot
waits 'is not mounted at'
[[ -z $(find volume -newer before) ]] || problem "the node has written under the mount point"
mount --bind first volume
serves a moved late

# A wrong volume does no harm, however often the node starts with it.
mount --bind second volume
for _ in 1 2; do
    boot
    waits 'on another volume'
    stop node
done
umount volume
boot
"$paxos" -q ready 1 paxos.conf --wait 60s
await test -e volume/1/00000002.log
cp -a volume/1 copy # of the running node
serves a moved late back

rm -r volume/1
mv copy volume/1
for _ in 1 2; do
    boot
    waits 'an older or another directory'
    stop node
done
"$paxos" -q recover volume/1 --yes >/dev/null
boot
serves a moved late recovered

rm -r volume/1
boot
serves anew

umount volume
rm -r volume/1
"$paxos" -q restore volume/1 moved.backup --key paxos.key >/dev/null
boot
serves a moved restored
say "the node served only from the directory of its last start, or one that the operator chose"
finish
