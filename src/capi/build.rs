//! Gives the library its SONAME. The number rises only if the ABI breaks.

fn main() {
    let name = match std::env::var("CARGO_CFG_TARGET_OS").as_deref() {
        Ok("macos") => "-install_name,@rpath/libpaxos.0.dylib",
        _ => "-soname,libpaxos.so.1",
    };
    println!("cargo::rustc-cdylib-link-arg=-Wl,{name}");
    println!("cargo::rerun-if-changed=build.rs");
}
