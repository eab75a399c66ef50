//! The memory limits of control groups, versions 1 and 2.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::Path;

/// Where a version keeps its figures.
struct Hierarchy {
    /// In `/proc/self/cgroup`, and as a directory below the mount point.
    controller: &'static str,
    limit: &'static str,
    usage: &'static str,
    /// The line of `memory.stat` with the page cache that the kernel reclaims first.
    cache: &'static str,
}

const HIERARCHIES: [Hierarchy; 2] = [
    Hierarchy { controller: "", limit: "memory.max", usage: "memory.current", cache: "inactive_file " },
    Hierarchy {
        controller: "memory",
        limit: "memory.limit_in_bytes",
        usage: "memory.usage_in_bytes",
        cache: "total_inactive_file ",
    },
];

/// The open files of a group. Its limit may change while the process runs.
pub struct ControlGroup {
    limit: File,
    usage: Option<File>,
    stat: Option<File>,
    cache: &'static str,
}

impl ControlGroup {
    /// The groups of this process and all their ancestors.
    pub fn of_this_process() -> Vec<ControlGroup> {
        let membership = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
        ControlGroup::find(Path::new("/sys/fs/cgroup"), &membership)
    }

    /// `membership` has lines like `0::/system.slice/x.service` or `4:memory:/docker/ab12`.
    fn find(mount: &Path, membership: &str) -> Vec<ControlGroup> {
        let mut groups = Vec::new();
        for Hierarchy { controller, limit, usage, cache } in HIERARCHIES {
            let own = membership.lines().find_map(|line| {
                let (controllers, path) = line.split_once(':')?.1.split_once(":/")?;
                controllers.split(',').any(|name| name == controller).then_some(path)
            });
            groups.extend(Path::new(own.unwrap_or_default()).ancestors().filter_map(|group| {
                let open = |name| File::open(mount.join(controller).join(group).join(name)).ok();
                Some(ControlGroup {
                    limit: open(limit)?,
                    usage: open(usage),
                    stat: open("memory.stat"),
                    cache,
                })
            }));
        }
        groups
    }

    /// In bytes. `None`: there is no limit.
    pub fn limit(&self) -> Option<u64> {
        number_after(&self.limit, "")
    }

    /// What is left of the limit, in bytes.
    pub fn available(&self) -> Option<u64> {
        let read =
            |file: &Option<File>, key| file.as_ref().and_then(|file| number_after(file, key)).unwrap_or(0);
        Some(self.limit()?.saturating_sub(read(&self.usage, "").saturating_sub(read(&self.stat, self.cache))))
    }
}

/// Reads the number in the first line of a kernel file that begins with `key`.
pub fn number_after(file: &File, key: &str) -> Option<u64> {
    let mut text = [0; 4096];
    let length = file.read_at(&mut text, 0).ok()?;
    let line = std::str::from_utf8(&text[..length]).ok()?.lines().find_map(|line| line.strip_prefix(key))?;
    line.split_whitespace().next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn available(membership: &str, files: &[(&str, &str)]) -> Vec<u64> {
        let mount = tempfile::tempdir().unwrap();
        for (name, text) in files {
            let path = mount.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        ControlGroup::find(mount.path(), membership).iter().filter_map(ControlGroup::available).collect()
    }

    #[test]
    fn the_limit_of_an_ancestor_counts_and_its_page_cache_is_free() {
        let files = [
            ("a/b/memory.max", "max\n"),
            ("a/memory.max", "1000\n"),
            ("a/memory.current", "700\n"),
            ("a/memory.stat", "anon 500\ninactive_file 150\n"),
        ];
        assert_eq!(available("0::/a/b\n", &files), [450]);
    }

    #[test]
    fn a_container_of_version_1_has_its_limit_at_the_mount_point() {
        let files = [("memory/memory.limit_in_bytes", "1000\n"), ("memory/memory.usage_in_bytes", "400\n")];
        assert_eq!(available("5:cpu,cpuacct:/docker/x\n4:memory:/docker/x\n", &files), [600]);
    }
}
