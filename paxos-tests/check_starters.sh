#!/usr/bin/env bash
# check_starters.sh: do the role scripts keep their promises? Usable from any directory and through links, CONF as the
# caller wrote it on the command line of the very process that was started, a build only after an edit, and no outdated
# program without a warning. Neither the real program nor the real cargo is run.
set -euo pipefail
export LC_ALL=C

here=$(dirname "$(readlink -f "$0")")
scripts=$here/../scripts
work=$(mktemp -d)
trap 'rm -rf -- "$work"' EXIT
unset CARGO_TARGET_DIR PAXOS_BIN WIRE_BIN
failed=0 cases=0

# expect WHAT EXPECTED FOUND
expect() {
    cases=$((cases + 1))
    if [[ $2 != "$3" ]]; then
        echo "check_starters: $1: expected '$2', found '$3'"
        failed=1
    fi
}

# A program that prints its process id, its arguments and its stdin.
mkdir -p "$work/a b/conf" "$work/links" "$work/more links"
cat >"$work/program" <<'PROGRAM'
#!/bin/sh
echo "$$"
for argument; do echo "[$argument]"; done
cat
PROGRAM
chmod +x "$work/program"
: >"$work/a b/conf/my paxos.conf"
cd "$work/a b"
export PAXOS_BIN=$work/program

for role in acceptor proposer learner client; do
    expected=$(printf '[%s]\n' $role 7 'conf/my paxos.conf' --option 'two words'; echo a value)
    found=$(echo 'a value' | "$scripts/$role.sh" 7 'conf/my paxos.conf' --option 'two words' | tail -n +2)
    expect "$role.sh hands on its arguments and stdin" "$expected" "$found"

    ln -s "$scripts/$role.sh" "$work/links/$role.sh"
    ln -s "../links/$role.sh" "$work/more links/a $role"
    found=$(cd "$work" && PATH="$work/more links:$PATH" "a $role" 7 "$work/a b/conf/my paxos.conf" </dev/null | sed -n '2p;4p')
    expect "$role.sh through two links and PATH" "[$role]"$'\n'"[$work/a b/conf/my paxos.conf]" "$found"

    "$scripts/$role.sh" 7 'conf/my paxos.conf' </dev/null >"$work/out" &
    expected=$!
    wait $expected
    expect "$role.sh becomes the program" $expected "$(head -n 1 "$work/out")"

    for bad in '' '7' 'x conf/c' '7 --option' '7 no-such-file' '123456 conf/c'; do
        code=0
        # shellcheck disable=SC2086 # several arguments
        "$scripts/$role.sh" $bad >"$work/out" 2>"$work/err" </dev/null || code=$?
        expect "$role.sh $bad: exit status" 2 $code
        expect "$role.sh $bad: usage on stderr" 1 "$(grep -c "^usage: $role.sh ID CONF" "$work/err")"
        expect "$role.sh $bad: stdout" '' "$(cat "$work/out")"
    done
done

# The help may name any flag of the previous release.
for role in acceptor proposer learner client; do
    named=$("$scripts/$role.sh" --help | grep -oE -- ' --?[a-z-]+')
    expect "$role.sh --help names options" 1 "$(grep -c -- --trace <<<"$named")"
    for flag in $named; do
        expect "paxos $role has $flag" yes "$(grep -qxF "flag paxos $role $flag" "$here"/compat/names.txt && echo yes)"
    done
done

# A copy of the tree, whose source is the program above. Its cargo is slow, talks on stdout and would eat stdin. Like the
# real one it takes a lock, and leaves a program alone whose source has not changed.
unset PAXOS_BIN
tree="$work/tree copy"
mkdir -p "$tree"/{scripts,src} "$work/bin"
cp "$scripts"/*.sh "$tree/scripts"
cp "$work/program" "$tree/src/main.rs"
cat >"$work/bin/cargo" <<'CARGO'
#!/usr/bin/env bash
set -e
echo "cargo $*"
echo >>"$WORK/calls"
cat
if [[ $* == *"--profile roles "* ]]; then program=$CARGO_TARGET_DIR/roles/${!#}; else program=$CARGO_TARGET_DIR/release/${!#}; fi
exec 9>"$CARGO_TARGET_DIR/lock"
flock 9
if cmp -s src/main.rs "$program"; then exit; fi
source=$(cat src/main.rs)
eval "${DURING_BUILD-}"
echo "$source" >"$program.new"
chmod +x "$program.new"
mv "$program.new" "$program"
echo >>"$WORK/builds"
CARGO
chmod +x "$work/bin/cargo"
export WORK=$work
PATH=$work/bin:$PATH

for target in '' "$work/elsewhere" 'not absolute'; do
    : >"$work/builds"
    pids=()
    for i in 1 2 3 4 5 6 7 8; do
        (
            if [[ $target ]]; then export CARGO_TARGET_DIR=$target; fi
            echo "value $i" | DURING_BUILD='sleep 0.2' "$tree/scripts/client.sh" $i 'conf/my paxos.conf' 2>/dev/null | tail -n +2 >"$work/out$i"
        ) &
        pids+=($!)
    done
    wait "${pids[@]}"
    expect "builds for eight at once, target '$target'" 1 "$(wc -l <"$work/builds")"
    for i in 1 2 3 4 5 6 7 8; do
        expect "output of starter $i of eight, target '$target'" "$(printf '[%s]\n' client $i 'conf/my paxos.conf'; echo "value $i")" "$(cat "$work/out$i")"
    done
done
expect "where a relative CARGO_TARGET_DIR leads" yes "$([[ -x "$work/a b/not absolute/roles/paxos" ]] && echo yes)"

# edit WORD: the source now prints this word. It waits for the file system's clock before and after.
tick() {
    touch "$work/then"
    until touch "$work/now" && [[ $work/now -nt $work/then ]]; do sleep 0.01; done
}
edit() {
    tick
    printf '#!/bin/sh\necho %s >>%q\necho %s\n' "$1" "$work/ran" "$1" >"$tree/src/main.rs"
    tick
}
export work tree

# outcome COMMAND...: its stdout, its exit status, how often it has called cargo, and the first word of each of its notes.
outcome() {
    local code=0 printed
    : >"$work/calls"
    printed=$("$@" </dev/null 2>"$work/err") || code=$?
    echo "$printed,$code,$(wc -l <"$work/calls"),$(awk '$1 == "start.sh:" { print $2 }' "$work/err" | xargs)"
}
learner=("$tree/scripts/learner.sh" 1 'conf/my paxos.conf')
start=$tree/scripts/start.sh

edit second
expect "after an edit" second,0,1,updating "$(outcome "${learner[@]}")"
expect "without another edit" second,0,0, "$(outcome "${learner[@]}")"
tick
touch "$tree/Cargo.toml"
expect "after an edit that needs no build" second,0,1,updating "$(outcome "${learner[@]}")"
expect "and the next time" second,0,0, "$(outcome "${learner[@]}")"
edit third
expect "with an edit during the build" third,0,1,updating "$(DURING_BUILD="$(declare -f tick edit); edit fourth" outcome "${learner[@]}")"
expect "after that edit" fourth,0,1,updating "$(outcome "${learner[@]}")"

edit fifth
expect "with a build that fails" ',7,1,updating the' "$(DURING_BUILD='exit 7' outcome "${learner[@]}")"
# shellcheck disable=SC2016 # for the stand-in, which notes that it is told to end
DURING_BUILD='trap "kill \$!; touch \"\$work/ended\"; exit 1" TERM; sleep 30 & kill $STARTER; wait' \
    outcome bash -c 'STARTER=$$ exec "$@"' - "${learner[@]}" &>/dev/null
expect "a build ends with its script" yes "$([[ -e $work/ended ]] && echo yes)"
# shellcheck disable=SC2016 # for the stand-in, which kills the script that has started it
DURING_BUILD='kill -KILL $STARTER $$' outcome bash -c 'STARTER=$$ exec "$@"' - "${learner[@]}" &>/dev/null
expect "after a build that was killed" fifth,0,1,updating "$(outcome timeout 60 "${learner[@]}")"

edit reader
wire=$tree/scripts/wire.sh
expect "wire.sh at first" reader,0,1,building "$(PAXOS_BIN=$work/program outcome "$wire" dump)"
expect "wire.sh again" reader,0,0, "$(outcome "$wire" dump)"
expect "where wire.sh builds" yes "$([[ -x $tree/target/roles/wire ]] && echo yes)"
found=$(echo capture | WIRE_BIN=$work/program "$wire" dump - 'a b' | tail -n +2)
expect "wire.sh hands on its arguments and stdin" $'[dump]\n[-]\n[a b]\ncapture' "$found"
ln -s program "$work/wire"
expect "the wire beside PAXOS_BIN" '[dump]' "$(PAXOS_BIN=$work/program "$wire" dump </dev/null | tail -n +2)"

edit prepared
expect "roles" ,0,1,updating "$(outcome "$start" roles)"
expect "a role after that" prepared,0,0, "$(outcome "${learner[@]}")"
expect "build" ,0,1,building "$(outcome "$start" build)"
expect "build without an edit" ,0,0, "$(outcome "$start" build)"
expect "rebuild" ,0,1,updating "$(outcome "$start" rebuild)"
printf '#!/bin/sh\necho whole\n' >"$tree/target/release/paxos"
expect "the program once both are current" whole,0,0, "$(outcome "${learner[@]}")"
rm "$tree/target/release/paxos.checked" # as after `cargo install`
edit sixth
expect "the program once the whole one is outdated" sixth,0,1,updating "$(outcome "${learner[@]}")"

# Users who cannot build: one lacks cargo, and for the other no file can be made. Permissions would not stop root.
mkdir "$work"/{without-cargo,read-only}
for tool in dirname readlink find; do ln -s "$(command -v $tool)" "$work/without-cargo"; done
ln -s "$(type -P false)" "$work/read-only/mktemp"
for path in "$work/without-cargo" "$work/read-only:$PATH"; do
    limited=(env PATH="$path")
    edit built
    outcome "${learner[@]}" >/dev/null
    expect "a current program for ${path%%:*}" built,0,0, "$(outcome "${limited[@]}" "${learner[@]}")"
    edit unbuilt
    expect "an outdated program for ${path%%:*}" built,0,0,warning: "$(outcome "${limited[@]}" "${learner[@]}")"
    expect "build for ${path%%:*}" ,0,0,warning: "$(outcome "${limited[@]}" "$start" build)"
    expect "no program for ${path%%:*}" ,1,0,cannot "$(outcome "${limited[@]}" CARGO_TARGET_DIR="$work/empty" "${learner[@]}")"
done

# The test runs use the same program. This one ends at once, so a run fails as soon as it has started an acceptor.
mkdir "$tree/paxos-tests"
cp -r "$here"/{lib,run*.sh,generate.sh,paxos.conf} "$tree/paxos-tests"
touch "$tree/Cargo.toml"
unset RESULTS CONF PAXOS_TESTS_OUTSIDE SUDO_UID
# test_run SCRIPT [VARIABLE=VALUE...]: which program has run, and how often cargo was called.
# Any role may be the first to end, and the run then ends the others. So they all note their name in one file.
test_run() {
    : >"$work/ran"
    outcome env "${@:2}" "$tree/paxos-tests/$1" "$tree/scripts" 12 >/dev/null
    echo "$(sort -u "$work/ran"),$(wc -l <"$work/calls")"
}
edit tested
expect "a test run after an edit" tested,1 "$(test_run run.sh)"
expect "a role after that run" tested,0,0, "$(outcome "${learner[@]}")"
for run in run run_1acceptor run_2acceptor run_catch_up run_kill_leader; do
    expect "$run.sh after a role" tested,0 "$(test_run $run.sh)"
done
if ((EUID == 0)) && grep -q ' 4294967295$' /proc/self/uid_map; then
    edit by-user
    chown -R nobody: "$work"
    expect "a run under sudo" by-user,1 "$(test_run run.sh SUDO_UID="$(id -u nobody)" SUDO_GID="$(id -g nobody)")"
    expect "what that run leaves to root" '' "$(find "$tree" ! -user nobody)"
fi

if ((failed)); then
    echo "check_starters FAILED"
    exit 1
fi
echo "check_starters ok: $cases cases"
