#!/usr/bin/env bash
# run_packages.sh [WAY...]: installs the last commit in each way, outside the checkout, and uses the result. The builds are unoptimized,
# and share target/packages. Ways: wheel, pip_git, cargo_install, cargo_dependencies, crates.
set -euo pipefail
here=$(dirname "$(readlink -f "$0")")
# shellcheck source-path=SCRIPTDIR source=../lib/run.sh
. "$here/../lib/run.sh"
root=$(dirname "$suite")
unshare --map-root-user --net true || skip "this run needs network namespaces"
work=$(mktemp -d)
trap 'rm -rf -- "$work"' EXIT
git clone -q -- "$root" "$work/paxos"
url=file://$work/paxos
export CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-$root/target/packages} CFLAGS=-O0 PIP_DISABLE_PIP_VERSION_CHECK=1
export CARGO_PROFILE_DEV_OPT_LEVEL=0 CARGO_PROFILE_DEV_DEBUG=0 CARGO_INCREMENTAL=0

# use BIN COMMAND: runs shell code in a new directory and a network of its own. BIN is on the PATH, and Rust is not. The PID
# namespace ends whatever the code leaves running.
use() {
    (cd "$(mktemp -d -p "$work")" && timeout 120 unshare --map-root-user --net --pid --fork --kill-child --mount-proc \
        env -i "PATH=$1:/usr/bin:/bin:/usr/sbin:/sbin" "root=$root" "here=$here" bash -euo pipefail -c "
            ip link set lo up
            if command -v cargo; then echo 'Rust is part of the system here'; fi
            $2")
}

# shellcheck disable=SC2016 # for the inner shell
order_lines='
    paxos init 127.0.0.1 >/dev/null
    paxos node 1 paxos.conf -q &
    seq 1000 | paxos client 2 paxos.conf -q
    cmp <(seq 1000) <(paxos learner 2 paxos.conf -q | head -n 1000)'

# dependent DIR LINE...: builds order.rs as a crate with these lines as its dependencies, and runs it.
dependent() {
    mkdir -p "$1/src"
    cp "$here/order.rs" "$1/src/main.rs"
    printf '%s\n' '[package]' 'name = "order"' 'edition = "2024"' '[dependencies]' "${@:2}" >"$1/Cargo.toml"
    cargo build -q --manifest-path "$1/Cargo.toml"
    no_strangers "$1/Cargo.lock"
    use "$CARGO_TARGET_DIR/debug" order
}

no_strangers() {
    if grep -A 2 -xE 'name = "(paxos|wire)"' "$1" | grep 'source = "registry'; then die "$1 names a stranger's crate"; fi
}

# The wheel is built from the source distribution, which proves that one complete.
wheel() {
    python3 -m venv "$work/build"
    "$work/build/bin/pip" install -q 'maturin>=1.9.4,<2'
    (cd "$work/paxos/src/capi" && "$work/build/bin/maturin" build --quiet --sdist --out "$work/dist")
    local wheels=("$work"/dist/*-cp39-abi3-manylinux*.whl) name
    python3 -m zipfile -l "${wheels[0]}" >"$work/contents"
    for name in _native.pyi py.typed LICENSE-{MIT,APACHE,THIRD-PARTY}; do
        grep -qF "/$name " "$work/contents" || die "the wheel lacks $name"
    done
    python3 -m venv "$work/fresh"
    "$work/fresh/bin/pip" install -q --no-index "${wheels[0]}"
    grep -q '^# paxos-broadcast' "$work"/fresh/lib/*/site-packages/paxos_broadcast-*/METADATA || die "the wheel lacks the README"
    # shellcheck disable=SC2016 # for the inner shell
    use "$work/fresh/bin" '
        cp "$root/docs/examples/counter.py" .
        paxos init 127.0.0.1:7000 127.0.0.1:7002 127.0.0.1:7004 >/dev/null
        for id in 1 2 3; do python3 counter.py $id paxos.conf >counted$id & done
        until [[ -s counted1 && -s counted2 && -s counted3 ]] && sort -n counted? | head -n 9 | cmp -s - <(seq 9); do sleep 0.2; done'
    use "$work/fresh/bin" "$order_lines"
    say "${wheels[0]##*/}"
}

pip_git() {
    python3 -m venv "$work/git"
    MATURIN_PEP517_ARGS='--profile dev' "$work/git/bin/pip" install -q "git+$url#subdirectory=src/capi"
    # shellcheck disable=SC2016 # for the inner shell
    use "$work/git/bin" 'python3 "$here/order.py"'
}

cargo_install() {
    cargo install -q --debug --locked --root "$work/installed" --git "$url" paxos wire
    use "$work/installed/bin" "wire --version; $order_lines"
}

cargo_dependencies() {
    local lean='default-features = false'
    dependent "$work/by-git" "paxos = { git = '$url', $lean }" "wire = { git = '$url', $lean }"
    dependent "$work/by-path" "paxos = { path = '../paxos', $lean }" "wire = { path = '../paxos/wire', $lean }"
}

# Patches stand in for a registry that has the crates.
crates() {
    local crate name licence patches=('[patch.crates-io]')
    rm -f -- "$CARGO_TARGET_DIR"/package/*.crate
    cargo package -q --workspace --exclude paxos-units --locked --manifest-path "$work/paxos/Cargo.toml"
    mkdir -p "$work/crates/.cargo"
    cd "$work/crates"
    for crate in "$CARGO_TARGET_DIR"/package/*.crate; do
        name=${crate##*/} name=${name%-[0-9]*}
        mkdir "$name"
        tar -xf "$crate" -C "$name" --strip-components 1
        no_strangers "$name/Cargo.lock"
        if grep -qx 'publish = false' "$name/Cargo.toml"; then continue; fi
        for licence in LICENSE-{APACHE,MIT}; do cmp "$root/$licence" "$name/$licence" || die "$name lacks $licence"; done
        patches+=("$name = { path = '$PWD/$name' }")
    done
    printf '%s\n' "${patches[@]}" >.cargo/config.toml
    local version
    version="version = '$(sed -n '0,/^version = /s/^version = "\(.*\)"/\1/p' paxos-broadcast/Cargo.toml)', default-features = false"
    dependent "$PWD/user" "paxos = { package = 'paxos-broadcast', $version }" "wire = { package = 'paxos-wire', $version }"
    cargo install -q --debug --root "$work/packaged" --path paxos
    use "$work/packaged/bin" "$order_lines"
}

(($#)) || set -- wheel pip_git cargo_install cargo_dependencies crates
cd "$work"
for way; do
    case $way in
    wheel) wheel ;;
    pip_git) pip_git ;;
    cargo_install) cargo_install ;;
    cargo_dependencies) cargo_dependencies ;;
    crates) crates ;;
    *) die "there is no way '$way'" ;;
    esac
    say "$way: ok"
done
