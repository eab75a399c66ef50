# shellcheck shell=bash
# Compilers for other platforms. Sourced after lib/run.sh, never run. They and their builds go into target/cross.
cross=$(dirname "${suite:?}")/target/cross

# install_tools DIR ARGUMENT...: installs packages of conda-forge, unless DIR has them already.
install_tools() {
    [[ ! -e $1/installed ]] || return 0
    command -v micromamba >/dev/null || skip "micromamba is missing, which would install ${*:2}"
    micromamba create -y -q -c conda-forge -p "$@" || skip "micromamba cannot install ${*:2}"
    touch "$1/installed"
}

# use_rust_for TARGET: makes cargo build quickly for that target, with another Rust if this one lacks its library.
use_rust_for() {
    if [[ ! -d $(rustc --print target-libdir --target "$1") ]]; then
        local version
        version=$(sed -n 's/^rust-version = "\(.*\)"$/\1/p' "$suite/../Cargo.toml")
        install_tools "$cross/rust-$version" --no-deps \
            {rust,rust-std-{x86_64-unknown-linux-gnu,aarch64-unknown-linux-gnu,aarch64-apple-darwin}}="$version"
        PATH=$cross/rust-$version/bin:$PATH
    fi
    export CARGO_BUILD_TARGET=$1 CARGO_TARGET_DIR=$cross/build CARGO_PROFILE_DEV_OPT_LEVEL=0 CARGO_PROFILE_DEV_DEBUG=0 CFLAGS=-O0
}
