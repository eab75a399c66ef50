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
await compgen -G 'volume/1/00000002.*' >/dev/null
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

# format TIME: mounts a new file system at `disk`. All of them have one id, as XFS has on one device.
format() {
    truncate -s 1G "$RESULTS/disk.img"
    E2FSPROGS_FAKE_TIME=$1 mkfs.ext4 -q -F -U 6f1c2f0e-3a57-4c1b-9d42-0b8e5a7c9d13 "$RESULTS/disk.img" &&
        mount -o loop "$RESULTS/disk.img" disk
}
mkdir disk
if format 1700000000; then
    # A bind mount whose source was made anew is still the same volume.
    for value in bound rebound; do
        mkdir disk/source
        mount --bind disk/source volume
        boot
        serves $value
        umount volume
        rm -r disk/source
    done

    rm -r paxos-founded
    mount --bind disk volume
    boot
    serves whole
    rm -r volume/1
    boot
    serves emptied
    sed -i '5,$d' paxos-founded/*.volume # as release 0.7.0 writes it
    rm -r volume/1
    boot
    serves upgraded

    umount volume disk
    rm "$RESULTS/disk.img"
    format 1700000001
    mount --bind disk volume
    boot
    waits 'on another volume'
    stop node
    umount volume disk
else
    say "a newly formatted volume was not tried, because there are no loop mounts here"
fi
rm "$RESULTS/disk.img"
say "the node served only from the directory of its last start, or one that the operator chose"
finish
