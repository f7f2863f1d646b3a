//! The single-file configuration of the original QueueBox (contract 13.5): converts `queuebox.yml` and `QUEUEBOX_*`
//! variables to manifests.
//!
//! Keys are matched against the schemas of the three kinds, ignoring case, `-` and `_`. Tables here contain the keys
//! that the contract renames. A literal secret becomes a `secretKeyRef`. Only the run that reads the file knows its
//! value, which is never part of a manifest.
//!
//! ```text
//!   file ─► tree ─► + variables ─► ${NAME} ─► Relay, Destinations, Sources ─► check, run
//!                                                        └────► manifests, keys to fill, notes (convert)
//! ```

mod connectors;
mod database;
mod fields;
mod sections;
mod tree;

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use serde_json::{Map, Value, json};

use crate::{
    crd::{Kind, spec_schema},
    load::{DEFAULT_NAMESPACE, Manifests, Object},
    names::{is_object_name, nearest},
    problem::{Problem, Reason},
    spec::API_VERSION,
    text_file, yaml,
};

use fields::property;
pub use tree::Variables;
use tree::norm;

/// Where the file is searched if none is named.
pub const DEFAULT_FILE: &str = "/etc/queuebox/queuebox.yml";
/// Variable with the address on which a worker listens. Not part of the file.
pub const ADDRESS_VARIABLE: &str = "QUEUEBOX_ADDRESS";
/// Variable that names the file.
pub const FILE_VARIABLE: &str = "QUEUEBOX_CONFIG_FILE";
/// Name of the Relay that is created from the file.
pub const RELAY_NAME: &str = "queuebox";

/// A key of a Secret to set after a conversion.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyToFill {
    /// Name of the Secret.
    pub name: String,
    /// Key in it.
    pub key: String,
    /// Where the value is now: the key in the file.
    pub from: String,
}

/// A single-file configuration as manifests.
#[derive(Debug, Clone, Default)]
pub struct Conversion {
    /// Objects, the values of their secrets, and problems.
    pub manifests: Manifests,
    /// Keys of Secrets to fill before the written manifests can be used.
    pub keys: Vec<KeyToFill>,
    /// Settings that could not be kept unchanged.
    pub notes: Vec<String>,
}

/// The file to read: the given one, else the one of [`FILE_VARIABLE`], else [`DEFAULT_FILE`].
///
/// # Errors There is no file. The problem names the places.
#[allow(clippy::result_large_err, reason = "called once, at start")]
pub fn find_file(given: Option<&Path>, variable: Option<&str>) -> Result<PathBuf, Problem> {
    let named = given.map(Path::to_owned).or_else(|| variable.filter(|it| !it.is_empty()).map(PathBuf::from));
    match named {
        // It may be a pipe.
        Some(path) if path == Path::new(text_file::STANDARD_INPUT) || (path.exists() && !path.is_dir()) => Ok(path),
        Some(path) => Err(Problem::of_file(path.display().to_string(), "file not found")),
        None if Path::new(DEFAULT_FILE).is_file() => Ok(DEFAULT_FILE.into()),
        None => Err(Problem::of_file("", "no configuration found")
            .hint(format!("use --config FILE, set {FILE_VARIABLE}, or create {DEFAULT_FILE}"))),
    }
}

/// Reads a single-file configuration. `file` is its name in problems. `variables` are those of the process; the ones
/// outside of `QUEUEBOX_*` replace `${NAME}`.
pub fn read(file: &str, text: &str, variables: &Variables) -> Conversion {
    let mut conversion = convert(file, text, variables);
    // YAML takes it for a letter, so it joins a key to its value or its indentation.
    if let Some(line) = text.lines().position(|line| line.contains('\u{a0}'))
        && let Some(first) = conversion.manifests.problems.iter_mut().find(|it| it.reason == Reason::InvalidSpec)
    {
        let hint = format!("line {} contains a no-break space, U+00A0; replace it with a space", line + 1);
        first.hint = Some(first.hint.take().map_or(hint.clone(), |other| format!("{other}; {hint}")));
    }
    conversion
}

fn convert(file: &str, text: &str, variables: &Variables) -> Conversion {
    let mut reading = Reading::new(file);
    let Some(mut root) = reading.parse(text) else { return reading.out };
    for (name, path, value) in variables.own() {
        if tree::is_service_link(name) && !binds(&path, value) {
            continue;
        }
        reading.origins.push((path.join("."), name.to_owned()));
        reading.overlays.push((path, value.to_owned()));
    }
    tree::overlay(&mut root, tree::from_variables(&reading.overlays));
    for (path, message) in variables.interpolate(&mut root) {
        reading.problem(&path, message, None);
    }
    reading.convert(&root);
    reading.out
}

/// Whether the variable alone sets a known key.
fn binds(path: &[String], value: &str) -> bool {
    let mut reading = Reading::new("");
    let mut root = Map::new();
    tree::overlay(&mut root, tree::from_variables(&[(path.to_vec(), value.to_owned())]));
    reading.convert(&root);
    !reading.unknown
}

impl Conversion {
    /// The manifests as one YAML document stream, for `queuebox convert`. Names that Kubernetes does not allow are
    /// changed, with a note.
    pub fn write(&mut self) -> String {
        let mut renamed = BTreeMap::new();
        for object in &self.manifests.objects {
            let name = object_name(&object.name);
            if name != object.name {
                self.notes.push(match object.kind {
                    Kind::Source => format!(
                        "Source {} is renamed to {name}, because Kubernetes does not allow the other characters. Rows that are stored under the old name \
                         keep it, so QueueBox does not recognize a repeat of one of them",
                        object.name
                    ),
                    _ => format!("{} {} is renamed to {name}, because Kubernetes does not allow the other characters", object.kind, object.name),
                });
            }
            renamed.insert((object.kind, object.name.clone()), name);
        }
        let documents: Vec<Value> = self
            .manifests
            .objects
            .iter()
            .map(|object| {
                let mut spec = object.spec.clone();
                if object.kind == Kind::Relay {
                    self.notes.extend(separate_ports(&mut spec));
                    rename_targets(&mut spec, &renamed);
                }
                let name = &renamed[&(object.kind, object.name.clone())];
                json!({"apiVersion": API_VERSION, "kind": object.kind.as_str(), "metadata": {"name": name}, "spec": spec})
            })
            .collect();
        yaml::write_all(&documents)
    }
}

/// A name that Kubernetes allows: `orderEvents` and `order_events` become `order-events`.
fn object_name(name: &str) -> String {
    if is_object_name(name) {
        return name.to_owned();
    }
    let mut out = String::new();
    let mut before_is_small = false;
    for character in name.chars() {
        match character {
            'A'..='Z' => {
                if before_is_small {
                    out.push('-');
                }
                out.push(character.to_ascii_lowercase());
            }
            'a'..='z' | '0'..='9' => out.push(character),
            _ => out.push('-'),
        }
        before_is_small = character.is_ascii_lowercase() || character.is_ascii_digit();
    }
    let out = out.trim_matches('-').to_owned();
    if is_object_name(&out) { out } else { "unnamed".to_owned() }
}

/// A pod has two ports, but a single-file configuration without a management port has one.
fn separate_ports(spec: &mut Value) -> Option<String> {
    let http = spec.get_mut("http")?.as_object_mut()?;
    if http.get("port") != http.get("managementPort") {
        return None;
    }
    http.remove("managementPort");
    let port = http.get("port").and_then(Value::as_u64);
    let management = if port == Some(9090) { 8080 } else { 9090 };
    if management != 9090 {
        http.insert("managementPort".to_owned(), json!(management));
    }
    Some(format!("health, metrics and the admin API move from the data port to the management port {management}"))
}

fn rename_targets(spec: &mut Value, renamed: &BTreeMap<(Kind, String), String>) {
    for route in spec.get_mut("routes").and_then(Value::as_array_mut).into_iter().flatten() {
        for target in route.get_mut("destinations").and_then(Value::as_array_mut).into_iter().flatten() {
            let new = target.as_str().and_then(|name| renamed.get(&(Kind::Destination, name.to_owned())));
            if let Some(name) = new {
                *target = json!(name);
            }
        }
    }
}

/// A file while it is converted to manifests.
struct Reading<'f> {
    file: &'f str,
    out: Conversion,
    overlays: Vec<(Vec<String>, String)>,
    /// Keys that variables set, with the variable, for problems.
    origins: Vec<(String, String)>,
    /// Whether an unknown key was found.
    unknown: bool,
    /// Secret for the literals of the current object.
    secret_name: String,
}

type Block<'v> = &'v Map<String, Value>;

impl<'f> Reading<'f> {
    fn new(file: &'f str) -> Self {
        Self {
            file,
            out: Conversion::default(),
            overlays: Vec::new(),
            origins: Vec::new(),
            unknown: false,
            secret_name: String::new(),
        }
    }

    fn parse(&mut self, text: &str) -> Option<Map<String, Value>> {
        let mut documents = yaml::read(text);
        // The parser may return the start of a broken document before its error.
        if let Some(broken) = documents.iter().position(Result::is_err) {
            documents = vec![documents.swap_remove(broken)];
        }
        if documents.len() > 1 {
            self.problem("", "the file must contain a single document", None);
        }
        match documents.drain(..).next() {
            None => {
                let message = "the file is empty, so only QUEUEBOX_* variables and defaults apply";
                self.warning("", message);
                self.out.notes.push(message.to_owned());
                Some(Map::new())
            }
            Some(Ok(document)) => match document.value {
                Value::Object(root) => Some(root),
                _ => {
                    self.problem("", "the file is not a QueueBox configuration", None);
                    None
                }
            },
            Some(Err(error)) => {
                let place = format!("{}:{}", self.file, error.line);
                self.out.manifests.problems.push(Problem::of_file(place, error.message));
                None
            }
        }
    }

    fn problem(&mut self, path: &str, message: impl Into<String>, hint: Option<String>) {
        let variable = self.origins.iter().find(|(origin, _)| {
            let (origin, path) = (norm(origin), norm(path));
            origin == path || origin.strip_prefix(&path).is_some_and(|rest| rest.starts_with('.'))
        });
        let mut problem = Problem::of_file(self.file, message);
        problem.path = match variable {
            Some((_, variable)) => format!("{path} (variable {variable})"),
            None => path.to_owned(),
        };
        problem.reason = Reason::InvalidSpec;
        problem.hint = hint;
        self.out.manifests.problems.push(problem);
    }

    fn warning(&mut self, path: &str, message: impl Into<String>) {
        let mut warning = Problem::of_file(self.file, message);
        warning.path = path.to_owned();
        warning.reason = Reason::InvalidSpec;
        self.out.manifests.warnings.push(warning);
    }

    /// Says of a setting that it has no effect, or another one than in the original, both to `check` and to `convert`.
    fn differs(&mut self, path: &str, message: &str) {
        self.warning(path, message);
        self.out.notes.push(format!("{path}: {message}"));
    }

    /// Reports an unknown key with a hint: the nearest known key, the kind of object that has it, or all known keys.
    fn unknown(&mut self, path: &str, key: &str, known: &[String]) {
        self.unknown = true;
        let small = norm(key);
        let pairs: Vec<(String, &String)> = known.iter().map(|name| (norm(name), name)).collect();
        let near = nearest(&small, pairs.iter().map(|(small, _)| small.as_str()));
        let near = near.and_then(|near| pairs.iter().find(|(small, _)| small == near)).map(|(_, name)| *name);
        let hint = match (near, self.owner(path, key)) {
            (Some(near), _) => format!("did you mean {near}?"),
            (None, Some(owner)) => format!("it belongs to {owner}"),
            (None, None) => format!("known here: {}", known.join(", ")),
        };
        self.problem(path, "unknown key", Some(hint));
    }

    /// The kind of source or destination that has a key.
    fn owner(&self, path: &str, key: &str) -> Option<String> {
        let kinds = if path.starts_with("sources") {
            [(Kind::Source, "sources"), (Kind::Destination, "destinations")]
        } else {
            [(Kind::Destination, "destinations"), (Kind::Source, "sources")]
        };
        if !path.starts_with("sources.") && !path.starts_with("destinations.") {
            return None;
        }
        kinds.into_iter().find_map(|(kind, word)| {
            let found = kind
                .connectors()
                .iter()
                .find(|connector| self.resolve(property(spec_schema(kind), connector), key, &Value::Null).is_some())?;
            Some(format!("{word} of type {found}"))
        })
    }

    fn add(&mut self, kind: Kind, name: &str, spec: Map<String, Value>) {
        self.out.manifests.objects.push(Object {
            file: self.file.to_owned(),
            kind,
            namespace: DEFAULT_NAMESPACE.to_owned(),
            name: name.to_owned(),
            uid: None,
            spec: Value::Object(spec),
            single_file: true,
        });
    }

    fn block<'v>(&mut self, path: &str, value: &'v Value) -> Option<Block<'v>> {
        match value {
            Value::Object(block) => Some(block),
            Value::Null => None,
            _ => {
                self.problem(path, "expected an object", None);
                None
            }
        }
    }
}

fn child<'m>(map: &'m mut Map<String, Value>, name: &str) -> &'m mut Map<String, Value> {
    let value = map.entry(name).or_insert_with(|| Value::Object(Map::new()));
    if !value.is_object() {
        *value = Value::Object(Map::new());
    }
    match value {
        Value::Object(child) => child,
        // Converted to an object just above.
        _ => unreachable!(),
    }
}

fn set(map: &mut Map<String, Value>, name: &str, value: Option<Value>) {
    if let Some(value) = value.filter(|value| !value.is_null()) {
        map.insert(name.to_owned(), value);
    }
}
