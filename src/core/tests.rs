//! Checks the layers that the front page of the crate describes.

use std::path::{Path, PathBuf};

const SOURCE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../src/core");

/// The modules in the table of the front page, from the lowest to the highest.
fn layers() -> Vec<&'static str> {
    include_str!("lib.rs")
        .lines()
        .filter_map(|line| line.strip_prefix("//! | [`")?.split('`').next())
        .collect()
}

/// The Rust files below this folder, without tests.
fn sources(folder: &Path) -> Vec<PathBuf> {
    let paths = std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    paths
        .filter(|path| path.file_stem().unwrap() != "tests")
        .flat_map(|path| if path.is_dir() { sources(&path) } else { vec![path] })
        .filter(|path| path.extension().is_some_and(|extension| extension == "rs"))
        .collect()
}

/// The top-level modules that this code names outside its comments and tests. `depth` is the number of `super::`
/// that lead from its file to the crate's root.
fn imports(code: &str, depth: usize) -> Vec<&str> {
    let lines = code.lines().take_while(|line| !line.ends_with("mod tests {"));
    let (root, mut found) = ("super::".repeat(depth), Vec::new());
    for line in lines.filter(|line| !line.trim_start().starts_with("//")) {
        let paths = line.split("crate::").skip(1).chain(line.split(&root).skip(1));
        found.extend(paths.filter_map(|path| path.split(|c: char| !c.is_alphanumeric() && c != '_').next()));
    }
    found
}

#[test]
fn the_front_page_names_every_module() {
    let declared: Vec<_> = include_str!("lib.rs")
        .lines()
        .filter_map(|line| line.strip_prefix("pub mod ")?.strip_suffix(';'))
        .collect();
    let mut listed = layers();
    listed.sort();
    assert_eq!(listed, declared);
}

#[test]
fn no_module_imports_a_higher_one() {
    let (layers, mut upward) = (layers(), Vec::new());
    for path in sources(Path::new(SOURCE)).iter().filter(|path| !path.ends_with("lib.rs")) {
        let file = path.strip_prefix(SOURCE).unwrap().to_str().unwrap();
        let modules: Vec<_> = file.trim_end_matches(".rs").trim_end_matches("/mod").split('/').collect();
        let allowed = &layers[..=layers.iter().position(|layer| *layer == modules[0]).unwrap()];
        for import in imports(&std::fs::read_to_string(path).unwrap(), modules.len()) {
            if !allowed.contains(&import) {
                upward.push(format!("{file} imports {import}"));
            }
        }
    }
    // That file gives the driver a method, so that no role can write the facts about its host.
    assert_eq!(upward, ["protocol/outbox/host.rs imports driver"]);
}
