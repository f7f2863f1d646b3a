//! What surprises users when the program runs in a container: its files, its user and its `localhost`.

use std::{
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
    sync::LazyLock,
};

use queuebox_api::checked::{DatabaseServer, Relay};

static IS_INSIDE: LazyLock<bool> = LazyLock::new(|| {
    let has_marker = ["/.dockerenv", "/run/.containerenv"].iter().any(|file| Path::new(file).exists());
    // The image sets `container`, for runtimes that leave no marker.
    has_marker || ["KUBERNETES_SERVICE_HOST", "container"].iter().any(|name| std::env::var_os(name).is_some())
});

/// Whether the program runs in a container.
pub(crate) fn is_inside() -> bool {
    *IS_INSIDE
}

/// Adds a hint to the text of an error that the container may have caused.
pub fn with_hint(error: &str) -> String {
    let user = || std::fs::metadata("/proc/self").ok().map(|it| it.uid());
    match IS_INSIDE.then(|| hint(error, user)).flatten() {
        Some(hint) => format!("{error}; {hint}"),
        None => error.to_owned(),
    }
}

/// The errors come from many libraries and have no common type, but all of them quote the operating system or SQLite.
fn hint(error: &str, user: impl FnOnce() -> Option<u32>) -> Option<String> {
    let has_any = |parts: &[&str]| parts.iter().any(|part| error.contains(part));
    if has_any(&["Permission denied", "unable to open database file", "readonly database"]) {
        let user = user().filter(|user| *user != 0)?;
        return Some(format!("this container runs as user {user}, so give that user access to the mounted files"));
    }
    // A command that asks a worker in its own container is right to use that address.
    let is_local = has_any(&["localhost", "127.0.0.1", "[::1]"]) && !has_any(&["no response from", "management port"]);
    (is_local && error.contains("Connection refused")).then(|| {
        "in a container, localhost is the container itself: use the name of the other service, or host.docker.internal"
            .to_owned()
    })
}

/// A SQLite file that does not outlast the container or the machine.
pub struct VanishingDatabase {
    pub detail: String,
    pub fix: String,
    /// The manifest names the file, so the user has chosen that place. Otherwise no worker starts.
    pub is_chosen: bool,
}

/// Finds out whether the Relay's database is such a file.
pub fn vanishing_database(relay: &Relay) -> Option<VanishingDatabase> {
    let DatabaseServer::Sqlite { path, is_default, .. } = &relay.database.server else { return None };
    let file = resolved(Path::new(path))?;
    let mounts = std::fs::read_to_string("/proc/self/mounts").ok()?;
    let detail = format!("{} {}, with all messages that wait in it", file.display(), fate(&file, &mounts, *IS_INSIDE)?);
    let mut fix =
        format!("mount a volume at {}, or name another database in Relay.spec.database", file.parent()?.display());
    if *is_default {
        fix += &format!("; if these messages may be lost, set database: {{sqlite: {{path: {path}}}}}");
    }
    Some(VanishingDatabase { detail, fix, is_chosen: !is_default })
}

/// Follows links, also for a file that does not exist yet.
fn resolved(path: &Path) -> Option<PathBuf> {
    let file = std::path::absolute(path).ok()?;
    file.canonicalize().ok().or_else(|| Some(file.parent()?.canonicalize().ok()?.join(file.file_name()?)))
}

/// Each line of `mounts` begins with a device, a mount point and a type. A later mount hides an earlier one.
fn fate(file: &Path, mounts: &str, is_in_container: bool) -> Option<&'static str> {
    let mounts = mounts.lines().filter_map(|line| {
        let mut fields = line.split(' ').skip(1);
        Some((fields.next()?.replace("\\040", " "), fields.next()?))
    });
    match mounts.filter(|(point, _)| file.starts_with(point)).max_by_key(|(point, _)| point.len())? {
        (_, "tmpfs" | "ramfs") => Some("is kept only in memory, and will vanish"),
        (point, kind) if point == "/" && (is_in_container || kind == "overlay") => {
            Some("is on no volume, and will vanish when the container is replaced")
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_file_on_a_volume_or_a_disk_stays() {
        let mounts = "overlay / overlay rw 0 0\ntmpfs /tmp tmpfs rw 0 0\n/dev/sda1 /my\\040data ext4 rw 0 0\n";
        let of = |file| fate(Path::new(file), mounts, true).unwrap_or_default();
        assert!(of("/var/lib/queuebox/q.db").contains("container") && of("/my data2/q.db").contains("container"));
        assert!(of("/tmp/q.db").contains("memory"));
        assert_eq!(of("/my data/q.db"), "");
        assert_eq!(fate(Path::new("/srv/q.db"), "/dev/sda1 / ext4 rw 0 0", false), None);
    }

    #[test]
    fn errors_name_the_user_and_localhost() {
        let of = |error| hint(error, || Some(65532)).unwrap_or_default();
        assert!(of("/etc/queuebox/shop.yaml: Permission denied (os error 13)").contains("user 65532"));
        assert!(of("localhost:5432/shop: Connection refused (os error 111)").contains("host.docker.internal"));
        assert_eq!(of("db:5432/shop: Connection refused (os error 111)"), "");
        assert_eq!(of("no response from http://127.0.0.1:9090/status: Connection refused"), "");
    }
}
