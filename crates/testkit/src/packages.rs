//! Where the programs of the servers are, and what to say when they are not there.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, anyhow, bail};

use crate::skip::{needs_linux, skip_if_allowed};

/// The root of the checkout.
pub fn workspace_root() -> PathBuf {
    let here = Path::new(env!("CARGO_MANIFEST_DIR"));
    here.parent().and_then(Path::parent).expect("testkit lies two folders below the root").to_path_buf()
}

/// Cargo's target directory of the running test (`CARGO_TARGET_DIR`, else found from the test binary's own path).
pub fn target_dir() -> PathBuf {
    if let Some(dir) = std::env::var_os("CARGO_TARGET_DIR") {
        return workspace_root().join(dir);
    }
    profile_dir().and_then(|dir| dir.parent().map(Path::to_path_buf)).unwrap_or_else(|| workspace_root().join("target"))
}

/// The directory of the profile, for instance `target/debug`, of the running test.
pub(crate) fn profile_dir() -> Option<PathBuf> {
    let exe = std::env::current_exe().ok()?;
    exe.ancestors().find(|dir| dir.join(".cargo-lock").exists()).map(Path::to_path_buf)
}

/// Where `./dev packages` keeps what no Debian package brings (NATS, Kafka): `QUEUEBOX_CACHE`, else
/// `~/.cache/queuebox`.
pub fn cache_dir() -> PathBuf {
    if let Some(dir) = std::env::var_os("QUEUEBOX_CACHE") {
        return dir.into();
    }
    let home = std::env::var_os("HOME").map_or_else(std::env::temp_dir, PathBuf::from);
    home.join(".cache/queuebox")
}

/// What `find` finds, after installing the package if `./dev test` asks for that.
pub fn installed(package: &str, find: impl Fn() -> Option<PathBuf>) -> Result<PathBuf> {
    let mut installation = Ok(String::new());
    if find().is_none() && std::env::var_os("QUEUEBOX_TESTKIT_INSTALL").is_some_and(|value| !value.is_empty()) {
        installation = run(&workspace_root().join("dev").to_string_lossy(), &["packages", package]);
    }
    if let Some(found) = find() {
        return Ok(found);
    }
    skip_if_allowed(&format!("they need `./dev packages {package}`"));
    installation?;
    bail!("{package} is not installed: run `./dev packages {package}` once, in a checkout of QueueBox")
}

/// The directory of PostgreSQL's programs: Debian's newest, else those from conda-forge, else those on the search path.
/// The program of the last release.
///
/// Panics when it cannot be built.
pub fn last_release() -> PathBuf {
    let find = || Some(cache_dir().join("last-release/queuebox")).filter(|path| path.exists());
    installed("last-release", find).unwrap_or_else(|error| panic!("{error:#}"))
}

fn find_postgres() -> Option<PathBuf> {
    let folders = std::fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
    let versions = folders.filter_map(|entry| Some((entry.file_name().to_str()?.parse().ok()?, entry.path())));
    let servers = versions.map(|(version, path): (u32, _)| (version, path.join("bin")));
    let of_debian = servers.filter(|(_, bin)| bin.join("initdb").exists()).max().map(|(_, bin)| bin);
    of_debian
        .or_else(|| Some(find_conda_server("postgres", "15")?.join("bin")))
        .or_else(|| Some(find_program("postgres")?.canonicalize().ok()?.parent()?.to_path_buf()))
}

pub(crate) fn postgres_bin() -> Result<PathBuf> {
    installed("postgres", find_postgres)
}

/// A server that runs already needs only this client.
pub(crate) fn postgres_client() -> Result<PathBuf> {
    installed("postgres", || find_postgres().map(|bin| bin.join("psql")).or_else(|| find_program("psql")))
}

fn find_conda_server(name: &str, version: &str) -> Option<PathBuf> {
    let home = cache_dir().join(name).join(version);
    home.join("complete").exists().then(|| home.canonicalize().ok())?
}

/// The directory of a server that `./dev packages NAME-VERSION` installs from conda-forge.
pub(crate) fn conda_server(name: &str, version: &str) -> Result<PathBuf> {
    installed(&format!("{name}-{version}"), || find_conda_server(name, version))
}

pub(crate) fn mariadb_server() -> Result<PathBuf> {
    installed("mariadb", || find_program("mariadbd"))
}

/// A server that runs already needs only this client.
pub(crate) fn mysql_client() -> Result<PathBuf> {
    installed("mysql-client", || find_program("mariadb").or_else(|| find_program("mysql")))
}

/// The script in /usr/sbin switches to a system user and a system directory; this one takes its environment as it is.
pub(crate) const SYSTEM_RABBITMQ: &str = "/usr/lib/rabbitmq/bin/rabbitmq-server";

/// [`SYSTEM_RABBITMQ`], or else the directory of a server from conda-forge.
pub(crate) fn rabbitmq_server() -> Result<PathBuf> {
    installed("rabbitmq", || {
        Some(PathBuf::from(SYSTEM_RABBITMQ)).filter(|it| it.exists()).or_else(|| find_conda_server("rabbitmq", "3.13"))
    })
}

pub(crate) fn nats_server() -> Result<PathBuf> {
    installed("nats", || {
        Some(cache_dir().join("bin/nats-server")).filter(|it| it.exists()).or_else(|| find_program("nats-server"))
    })
}

/// The directory of the Kubernetes components, helm and kubectl.
pub fn kubernetes_programs() -> Result<PathBuf> {
    needs_linux();
    let script = workspace_root().join("tests/cluster/cluster");
    let bin = PathBuf::from(run(&script.to_string_lossy(), &["bin"])?.trim());
    installed("kubernetes", || bin.join("complete").exists().then(|| bin.clone()))
}

/// The directory of Kafka's jars.
pub(crate) fn kafka_libs() -> Result<PathBuf> {
    let cache = cache_dir().join("kafka");
    installed("kafka", || cache.join("complete").exists().then(|| cache.join("libs")))
}

/// A program of the search path, of the directories that only root has on it, or of `./dev packages`.
pub(crate) fn find_program(name: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path)
        .chain(["/usr/sbin".into(), "/sbin".into(), cache_dir().join("bin")])
        .map(|dir| dir.join(name))
        .find(|program| program.is_file())
}

/// A program of the system that the test needs. Without it, `./dev test` skips the test.
pub fn on_path(name: &str) -> Result<PathBuf> {
    find_program(name).ok_or_else(|| {
        skip_if_allowed(&format!("they need the program {name}"));
        anyhow!("{name} is not installed: install it, or run `./dev packages` once")
    })
}

/// Whether this process is root. PostgreSQL and PgBouncer refuse to run as root.
pub(crate) fn is_root() -> bool {
    use std::os::unix::fs::MetadataExt;
    std::fs::metadata("/proc/self").is_ok_and(|meta| meta.uid() == 0)
}

/// A user that exists on every Debian system and owns nothing: who runs what refuses to run as root.
const NOBODY: &str = "nobody";

/// Arguments in front of a command that make it run without root's rights; empty when this process has none anyway.
pub(crate) fn unprivileged() -> Vec<String> {
    if !is_root() {
        return Vec::new();
    }
    ["setpriv", "--reuid", NOBODY, "--regid", "nogroup", "--clear-groups", "--"].map(String::from).to_vec()
}

/// Gives a directory to the user of [`unprivileged`].
pub(crate) fn give_away(folder: &Path) -> Result<()> {
    if is_root() {
        run("chown", &["-R", &format!("{NOBODY}:nogroup"), &folder.to_string_lossy()])?;
    }
    Ok(())
}

/// Runs a program to its end and returns what it printed; its output is part of the error.
pub(crate) fn run(program: &str, args: &[&str]) -> Result<String> {
    run_env(program, args, &[])
}

pub(crate) fn run_env(program: &str, args: &[&str], env: &[(&str, &str)]) -> Result<String> {
    let path = if program.contains('/') { program.into() } else { on_path(program)? };
    let output = std::process::Command::new(path)
        .args(args)
        .envs(env.iter().copied())
        .stdin(std::process::Stdio::null())
        .output()
        .with_context(|| format!("cannot run {program}"))?;
    if !output.status.success() {
        bail!(
            "{program} {} ended with {}: {}{}",
            args.join(" "),
            output.status,
            String::from_utf8_lossy(&output.stderr),
            String::from_utf8_lossy(&output.stdout)
        );
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
