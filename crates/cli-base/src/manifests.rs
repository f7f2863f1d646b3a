//! Reads the manifests of a command, and reports what is wrong with them.

use std::{
    net::{IpAddr, Ipv4Addr, SocketAddr},
    path::PathBuf,
    sync::Arc,
};

use anyhow::{Context, bail};
use clap::Args;
use queuebox_api::{
    Kind, Manifests, Problems, SecretResolver, Target,
    checked::{self, UsedReference},
    single_file, text_file,
};
use serde_json::json;
use sha2::{Digest, Sha256};

use crate::addresses::UsualAddresses;
use crate::output::{Output, print_exact, print_json};

/// The arguments are wrong. Exit code 2.
#[derive(Debug)]
pub struct WrongUsage(pub String);

impl std::fmt::Display for WrongUsage {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for WrongUsage {}

/// Options that select manifests.
#[derive(Debug, Clone, Default, Args)]
pub struct Given {
    /// Manifest file, or a directory with .yaml, .yml and .json files, or - for standard input. Can be repeated.
    #[arg(short = 'f', long = "file", value_name = "PATH")]
    pub files: Vec<PathBuf>,

    /// Configuration file of the original QueueBox, instead of manifests. Default path: QUEUEBOX_CONFIG_FILE, then
    /// /etc/queuebox/queuebox.yml.
    #[arg(long, value_name = "FILE", num_args = 0..=1, conflicts_with = "files")]
    pub config: Option<Option<PathBuf>>,

    /// Directory with the values for secretKeyRef and configMapKeyRef, as files NAME/KEY.
    #[arg(long, value_name = "DIR")]
    pub secrets: Option<PathBuf>,

    /// Name of the Relay, if the manifests contain several.
    #[arg(long, value_name = "NAME")]
    pub relay: Option<String>,
}

impl Given {
    /// Whether manifests or a configuration file are named.
    pub fn has_manifests(&self) -> bool {
        !self.files.is_empty() || self.config.is_some()
    }

    /// Whether manifests or the configuration file come from standard input.
    pub fn reads_standard_input(&self) -> bool {
        self.files.iter().chain(self.config.iter().flatten()).any(|path| text_file::is_standard_input(path))
    }
}

/// Options of `queuebox run`.
#[derive(Debug, Clone, Default, Args)]
pub struct RunOptions {
    /// Which manifests.
    #[command(flatten)]
    pub given: Given,

    /// Use the rules and defaults for pods: no SQLite, http.shutdownDelay 5s, and wait for missing Secrets.
    #[arg(long, conflicts_with = "config")]
    pub cluster: bool,

    /// Name of the Kubernetes cluster, by which workers of another cluster on the same database know this one.
    #[arg(long, value_name = "NAME", env = "QUEUEBOX_CLUSTER_NAME", value_parser = cluster_name)]
    pub cluster_name: Option<String>,

    /// Version of the configuration as NUMBER/HASH, if several workers share it. Only the newest version can decide
    /// that a message has no route. Default: start time and hash.
    #[arg(long, value_name = "NUMBER/HASH", value_parser = config_version)]
    pub config_version: Option<String>,

    /// IP address on which webhooks are received, unless Relay.spec.http.address is set. In a container, the management
    /// port uses it too. Default: 127.0.0.1, or all addresses with --cluster.
    #[arg(long, value_name = "IP", env = single_file::ADDRESS_VARIABLE)]
    pub address: Option<IpAddr>,

    /// Management port of the Relay's other workers. This one becomes ready only when it can do what they do. Default
    /// with --config-version: the Service that the operator creates.
    #[arg(long, value_name = "HOST:PORT", requires = "cluster", value_parser = host_and_port)]
    pub other_workers: Option<String>,

    /// Become ready without a comparison with the other workers.
    #[arg(long, env = queuebox_api::condition::FORCE_ROLLOUT_VARIABLE)]
    pub force_rollout: bool,

    /// Wait until the other workers are found in this one's tables. The operator sets it once a rollout has found them
    /// elsewhere.
    #[arg(long, env = queuebox_api::condition::OTHER_TABLES_VARIABLE)]
    pub other_tables: bool,
}

fn host_and_port(text: &str) -> Result<String, String> {
    let is_valid = |(host, port): (&str, &str)| !host.is_empty() && !host.contains('/') && port.parse::<u16>().is_ok();
    if text.rsplit_once(':').is_some_and(is_valid) { Ok(text.to_owned()) } else { Err("must be HOST:PORT".to_owned()) }
}

impl RunOptions {
    /// Where the ports listen if the manifest has no address.
    pub(crate) fn usual_addresses(&self) -> UsualAddresses {
        UsualAddresses::new(self.address, self.cluster, crate::container::is_inside())
    }
}

/// Reads the name of a cluster.
///
/// # Errors It is not a valid DNS label.
pub fn cluster_name(text: &str) -> Result<String, String> {
    let is_inner = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    let is_label = (1..=63).contains(&text.len()) && text.bytes().all(is_inner);
    if is_label && !text.starts_with('-') && !text.ends_with('-') {
        Ok(text.to_owned())
    } else {
        Err("write up to 63 lower-case letters, digits and hyphens, such as eu-west".to_owned())
    }
}

fn config_version(text: &str) -> Result<String, String> {
    let is_version = text.split_once('/').is_some_and(|(number, hash)| {
        number.parse::<u64>().is_ok()
            && (1..=64).contains(&hash.len())
            && hash.chars().all(|it| it.is_ascii_alphanumeric())
    });
    if is_version {
        Ok(text.to_owned())
    } else {
        Err("must be a number, a slash and a hash, such as 7/3f9ac2d1".to_owned())
    }
}

/// A checked Relay, ready to be opened.
pub struct Loaded {
    /// It.
    pub relay: Arc<checked::Relay>,
    /// Reads its references.
    pub secrets: Arc<dyn SecretResolver>,
    /// All references in the manifests.
    pub references: Vec<UsedReference>,
    /// Whether to wait for a missing secret of the database, as long as it takes.
    pub waits_for_secrets: bool,
    /// `<number>/<content hash>`. A local run uses the time of loading in ms (contract 2.7).
    pub version: String,
    /// Name of the Kubernetes cluster.
    pub cluster: Option<String>,
}

/// A reference of the Relay, or of one of its Sources or Destinations.
pub fn belongs(relay: &checked::Relay, used: &UsedReference) -> bool {
    match used.kind {
        Kind::Relay => used.name == relay.name,
        Kind::Source => relay.sources.iter().any(|source| source.name == used.name),
        Kind::Destination => relay.destinations.iter().any(|destination| destination.name == used.name),
    }
}

/// The manifest and field of a reference that has no value, and the reason.
pub fn absence(used: &UsedReference, secrets: &dyn SecretResolver) -> Option<String> {
    let error = secrets.resolve(&used.reference).err()?;
    Some(format!("{}/{}: {}: {error}", used.kind, used.name, used.path))
}

/// What is probably a mistake in a secret, each with manifest and field.
pub fn odd_secrets(references: &[UsedReference], secrets: &dyn SecretResolver) -> Vec<String> {
    // White space around a URL does not count.
    let others = references.iter().filter(|used| !used.path.ends_with("urlFrom"));
    let odd = others.filter_map(|used| Some((used, secrets.resolve(&used.reference).ok()?.oddity()?)));
    // The reference comes last: before a colon, a name such as TOKEN would make the redaction hide what follows.
    odd.map(|(used, oddity)| format!("{}/{}: {}: {oddity} ({})", used.kind, used.name, used.path, used.reference))
        .collect()
}

/// Fails if secrets are missing, because nothing that needs them would work.
///
/// # Errors A secret is missing.
pub fn refuse_without_value(missing: &[String]) -> anyhow::Result<()> {
    match missing {
        [] => Ok(()),
        missing => bail!("cannot start, because these secrets were not found:\n{}", missing.join("\n")),
    }
}

fn local_url(address: Option<IpAddr>, port: u16) -> String {
    // A worker that listens on all addresses listens on this one too.
    let address = address.filter(|address| !address.is_unspecified()).unwrap_or(Ipv4Addr::LOCALHOST.into());
    format!("http://{}", SocketAddr::new(address, port))
}

impl Loaded {
    /// URL of the management port of a worker on this machine.
    pub fn management_url(&self) -> String {
        let [_, (address, port)] = UsualAddresses::new(None, false, false).of(&self.relay.http);
        local_url(Some(address), port)
    }

    /// URL of the port at which a worker on this machine receives webhooks.
    pub fn webhook_url(&self) -> String {
        local_url(self.relay.http.address, self.relay.http.port)
    }

    /// For commands that only read. Opening a missing database file would create it.
    ///
    /// # Errors
    /// The file does not exist.
    pub fn needs_database(&self) -> anyhow::Result<()> {
        match &self.relay.database.server {
            checked::DatabaseServer::Sqlite { path, .. } if !std::path::Path::new(path).exists() => bail!(
                "{path} does not exist. Relay.spec.database.sqlite.path is relative to the working directory: run this command where \
                 you started `queuebox run`, or start that first"
            ),
            _ => Ok(()),
        }
    }
}

/// Reads the manifests that the options select.
///
/// # Errors There are no manifests, or the configuration file does not exist.
pub fn read(given: &Given) -> anyhow::Result<Manifests> {
    let mut manifests = match (&given.config, given.files.is_empty()) {
        (Some(path), _) => read_single_file(path.as_deref())?.manifests,
        (None, false) => queuebox_api::load(&given.files),
        (None, true) => {
            let message = "no manifests: use -f with files or directories; `queuebox init` writes your first ones";
            return Err(WrongUsage(message.to_owned()).into());
        }
    };
    if let Some(folder) = &given.secrets {
        manifests = manifests.with_secrets_folder(folder);
    }
    Ok(manifests)
}

fn read_single_file(path: Option<&std::path::Path>) -> anyhow::Result<single_file::Conversion> {
    let variable = std::env::var(single_file::FILE_VARIABLE).ok();
    if let Some(folder) = path.filter(|path| path.is_dir()) {
        let message =
            format!("{} is a directory; use the configuration file in it, such as queuebox.yml", folder.display());
        return Err(WrongUsage(message).into());
    }
    let found = single_file::find_file(path, variable.as_deref()).map_err(|problem| Problems(vec![problem]))?;
    let name = text_file::name_of_argument(&found);
    let text = text_file::read_argument(&found).with_context(|| format!("cannot read {name}"))?;
    Ok(single_file::read(&name, &text, &single_file::Variables::of_process()))
}

/// Reads and checks the manifests. Warnings are logged, and problems are returned.
///
/// # Errors All problems of the manifests at once.
pub fn load(given: &Given) -> anyhow::Result<Loaded> {
    load_for(given, Target::Local)
}

/// [`load`] with other rules and defaults.
///
/// # Errors
/// As for [`load`].
pub fn load_for(given: &Given, target: Target) -> anyhow::Result<Loaded> {
    check(given, read(given)?, target)
}

/// [`load`] for a worker with these options.
pub(crate) fn load_for_worker(options: &RunOptions) -> anyhow::Result<Loaded> {
    load_for(&options.given, if options.cluster { Target::Cluster } else { Target::Local })
}

fn check(given: &Given, manifests: Manifests, target: Target) -> anyhow::Result<Loaded> {
    let report = queuebox_api::check(&manifests, target);
    for warning in &report.warnings {
        tracing::warn!("{warning}");
    }
    let references = report.references.clone();
    let relay = match report.into_relay(given.relay.as_deref()) {
        Ok(relay) => relay,
        Err(problems) => bail!("invalid manifests:\n{problems}"),
    };
    crate::advice::choose_reader(given, target, &relay);
    let hash = Sha256::digest(format!("{relay:?}"));
    let hash = hex::encode(&hash[..8]);
    let version = format!("{}/{hash}", jiff::Timestamp::now().as_millisecond());
    Ok(Loaded {
        relay: Arc::new(relay),
        secrets: Arc::new(manifests.secrets),
        references,
        waits_for_secrets: target == Target::Cluster,
        version,
        cluster: None,
    })
}

/// `queuebox convert`.
#[derive(Debug, Args)]
pub struct ConvertOptions {
    /// Configuration file, or - for standard input. Default: QUEUEBOX_CONFIG_FILE, then /etc/queuebox/queuebox.yml.
    file: Option<PathBuf>,

    /// Output format: text prints manifests, json prints {"manifests": "…", "notes": […], "fill": […]}.
    #[arg(long, value_enum, default_value_t)]
    output: Output,
}

/// Prints manifests to standard output, and notes to standard error: keys to fill in, and settings that were lost.
///
/// # Errors The file cannot be read, or its content is invalid.
pub fn convert(options: &ConvertOptions) -> anyhow::Result<()> {
    let is_named =
        options.file.is_some() || std::env::var_os(single_file::FILE_VARIABLE).is_some_and(|it| !it.is_empty());
    if !is_named && !std::path::Path::new(single_file::DEFAULT_FILE).is_file() {
        let message = format!(
            "no configuration file found: use `queuebox convert queuebox.yml`, or set {} (default: {})",
            single_file::FILE_VARIABLE,
            single_file::DEFAULT_FILE
        );
        return Err(WrongUsage(message).into());
    }
    let mut conversion = read_single_file(options.file.as_deref())?;
    let written = conversion.write();
    if options.output == Output::Json {
        let fill = |key: &single_file::KeyToFill| json!({ "secret": key.name, "key": key.key, "from": key.from });
        print_json(&json!({
            "manifests": written,
            "notes": conversion.notes,
            "fill": conversion.keys.iter().map(fill).collect::<Vec<_>>(),
        }))?;
        let problems = std::mem::take(&mut conversion.manifests.problems);
        return if problems.is_empty() { Ok(()) } else { bail!("{}", Problems(problems)) };
    }
    print_exact(&format!("{}\n", written.trim_end()));
    // The warnings are already among the notes.
    for note in &conversion.notes {
        eprintln!("note: {note}");
    }
    for key in &conversion.keys {
        eprintln!("set: Secret {}, key {}, to the value of {}", key.name, key.key, key.from);
    }
    let problems = std::mem::take(&mut conversion.manifests.problems);
    if problems.is_empty() {
        return Ok(());
    }
    bail!("{}", Problems(problems))
}
