//! The memory limit that Linux control groups put on this process.
//!
//! `/proc/self/cgroup` names the process's cgroup, and `/proc/self/mountinfo` says where that
//! hierarchy is mounted. The kernel enforces the limit of every ancestor too, such as a pod's or a
//! systemd slice's, so the smallest one on the way up counts.

use std::fs;
use std::path::{Component, Path, PathBuf};

/// Version 1 reports "no limit" as a number close to `i64::MAX`.
const UNLIMITED_BYTES_MIN: u64 = 1 << 62;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Version {
    V1,
    V2,
}

/// A mounted hierarchy that may have the memory controller.
struct Mount {
    version: Version,
    /// The cgroup that appears at the mount point. In a container without a cgroup namespace, this
    /// is the container's own.
    cgroup: PathBuf,
    point: PathBuf,
}

/// The limit in bytes, or `None` if there is none. `root` is `/` except in tests.
pub fn memory_limit_bytes(root: &Path) -> Option<u64> {
    let read = |name| Some(String::from_utf8_lossy(&fs::read(root.join(name)).ok()?).into_owned());
    let cgroups = read("proc/self/cgroup")?;
    let mounts = read("proc/self/mountinfo")?;
    let limit = |mount: Mount| {
        let top = root.join(mount.point.strip_prefix("/").ok()?);
        // If the cgroup is outside the mount, as after `nsenter`, only the mount's limit is known.
        let own = own_cgroup(&cgroups, mount.version)?.strip_prefix(&mount.cgroup).ok();
        let own = own.filter(|own| own.components().all(|it| it != Component::ParentDir));
        let levels = own.unwrap_or(Path::new("")).ancestors();
        levels.filter_map(|level| limit_of(&top.join(level), mount.version)).min()
    };
    mounts.lines().filter_map(parse_mount).filter_map(limit).min()
}

/// Lines have the form `id:controllers:path`. Version 2 lists no controllers.
fn own_cgroup(cgroups: &str, version: Version) -> Option<&Path> {
    cgroups.lines().find_map(|line| {
        let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
        let is_match = match version {
            Version::V1 => has_memory(controllers),
            Version::V2 => controllers.is_empty(),
        };
        is_match.then_some(Path::new(path))
    })
}

/// Lines have the form `id parent device root point options… - type source options`.
fn parse_mount(line: &str) -> Option<Mount> {
    let (mount, file_system) = line.split_once(" - ")?;
    let version = match file_system.split(' ').collect::<Vec<_>>()[..] {
        ["cgroup2", ..] => Version::V2,
        ["cgroup", _, options] if has_memory(options) => Version::V1,
        _ => return None,
    };
    let unescape = |path: &str| path.replace("\\040", " ").replace("\\134", "\\").into();
    let mut paths = mount.split(' ').skip(3).map(unescape);
    Some(Mount { version, cgroup: paths.next()?, point: paths.next()? })
}

fn has_memory(list: &str) -> bool {
    list.split(',').any(|name| name == "memory")
}

fn limit_of(cgroup: &Path, version: Version) -> Option<u64> {
    let read = |name| fs::read_to_string(cgroup.join(name)).unwrap_or_default();
    let values = match version {
        // Above `memory.high` the kernel throttles a process so hard that it cannot serve.
        Version::V2 => [read("memory.max"), read("memory.high")],
        // The hierarchical limit includes ancestors that the mount hides.
        Version::V1 => {
            let stat = read("memory.stat");
            let inherited =
                stat.lines().find_map(|it| it.strip_prefix("hierarchical_memory_limit"));
            [read("memory.limit_in_bytes"), inherited.unwrap_or_default().to_owned()]
        }
    };
    let limits = values.iter().filter_map(|value| value.trim().parse().ok());
    limits.filter(|bytes| (1..UNLIMITED_BYTES_MIN).contains(bytes)).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    const V2: &str = "30 24 0:26 / /sys/fs/cgroup rw shared:4 - cgroup2 cgroup2 rw,nsdelegate";
    const V1_UNLIMITED: &str = "9223372036854771712";

    /// The limit in a tree with these `files` below `/sys/fs/cgroup`.
    fn limit(cgroups: &str, mounts: &str, files: &[(&str, &str)]) -> Option<u64> {
        let root = tempfile::tempdir().expect("a temporary directory");
        let write = |name: &str, text: &str| {
            let file = root.path().join(name);
            fs::create_dir_all(file.parent().expect("it has one")).expect("a directory");
            fs::write(file, format!("{text}\n")).expect("a file");
        };
        write("proc/self/cgroup", cgroups);
        write("proc/self/mountinfo", &format!("24 1 8:1 / / rw - ext4 /dev/sda1 rw\n{mounts}"));
        files.iter().for_each(|(name, text)| write(&format!("sys/fs/cgroup/{name}"), text));
        memory_limit_bytes(root.path())
    }

    fn v1_mount(cgroup: &str) -> String {
        format!("40 36 0:36 {cgroup} /sys/fs/cgroup/memory rw - cgroup cgroup rw,memory")
    }

    #[test]
    fn the_smallest_limit_of_the_own_cgroup_and_its_ancestors_counts() {
        for (own, parent, expected) in
            [("300", "max", Some(300)), ("max", "200", Some(200)), ("300", "200", Some(200))]
        {
            let files =
                [("a/b/memory.max", own), ("a/memory.max", parent), ("a/other/memory.max", "1")];
            assert_eq!(limit("0::/a/b", V2, &files), expected);
        }
        assert_eq!(limit("0::/a", V2, &[("a/memory.max", "9"), ("a/memory.high", "7")]), Some(7));
    }

    #[test]
    fn version_1_is_read_beside_a_version_2_without_controllers() {
        let mounts = v1_mount("/") + "\n46 36 0:42 / /sys/fs/cgroup/unified rw - cgroup2 none rw";
        let files = [
            ("memory/memory.limit_in_bytes", V1_UNLIMITED),
            ("memory/a/memory.limit_in_bytes", "200"),
            ("memory/a/b/memory.limit_in_bytes", V1_UNLIMITED),
            ("memory/other/memory.limit_in_bytes", "1"),
        ];
        assert_eq!(limit("5:cpu:/other\n4:memory:/a/b\n0::/", &mounts, &files), Some(200));
        assert_eq!(limit("4:memory:/\n0::/", &mounts, &files), None);
    }

    #[test]
    fn a_container_finds_its_limit_with_and_without_a_namespace() {
        assert_eq!(limit("0::/", V2, &[("memory.max", "500")]), Some(500));
        assert_eq!(limit("0::/../outside", V2, &[("memory.max", "500")]), Some(500));
        let files =
            [("memory/memory.limit_in_bytes", "500"), ("memory/app/memory.limit_in_bytes", "400")];
        assert_eq!(limit("4:memory:/", &v1_mount("/"), &files), Some(500));
        let mount = v1_mount(r"/docker/a\134x2db");
        assert_eq!(limit(r"4:memory:/docker/a\x2db", &mount, &files), Some(500));
        assert_eq!(limit(r"4:memory:/docker/a\x2db/app", &mount, &files), Some(400));
        let hidden_parent =
            [files[0], ("memory/memory.stat", "rss 1\nhierarchical_memory_limit 80")];
        assert_eq!(limit("4:memory:/pod/a", &v1_mount("/pod/a"), &hidden_parent), Some(80));
    }

    #[test]
    fn without_a_limit_there_is_none() {
        assert_eq!(limit("0::/a", V2, &[("a/memory.max", "max")]), None);
        assert_eq!(limit("0::/a", "", &[]), None);
        assert_eq!(memory_limit_bytes(Path::new("/no/such/root")), None);
    }
}
