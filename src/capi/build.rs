//! Gives the library its SONAME. The number rises only if the ABI breaks.

fn main() {
    println!("cargo::rustc-cdylib-link-arg=-Wl,-soname,libpaxos.so.0");
    println!("cargo::rerun-if-changed=build.rs");
}
