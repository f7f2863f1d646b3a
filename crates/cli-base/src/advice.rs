//! Prints advised commands for their reader, so that they run as they are printed.
//!
//! Workers, stores and commands all write advice alike: a command in backticks, without what selects the Relay. This
//! module adds that to texts, errors, JSON and the log. Payloads and other stored content never pass through it.

use std::{borrow::Cow, ops::Range, path::Path, sync::OnceLock};

use queuebox_api::{Target, checked::Relay};
use queuebox_core::terminal::shell_word;
use serde::Serialize;
use serde_json::Value;

use crate::manifests::Given;

/// The commands that act on the Relay of their manifests.
pub const COMMANDS: [&str; 15] = [
    "cancel",
    "dead-letters",
    "doctor",
    "erase",
    "explain",
    "migrate",
    "pause",
    "resume",
    "run",
    "send",
    "status",
    "tail",
    "takeover",
    "trigger",
    "wait",
];

/// The kubectl plugin sets this to its options of kubectl, one in each line.
const PLUGIN_VARIABLE: &str = "QUEUEBOX_KUBECTL_OPTIONS";

/// The fields of JSON output that have sentences of QueueBox.
const SENTENCES: [&str; 6] = ["advice", "detail", "explanation", "fix", "message", "reason"];

static READER: OnceLock<Reader> = OnceLock::new();

/// How the user of this process reaches the Relay.
enum Reader {
    /// With these options of `queuebox`.
    Program(Vec<String>),
    /// With `kubectl queuebox`, the name of the Relay, and these options.
    Plugin { relay: String, options: Vec<String> },
}

/// A command that a text advises.
struct Command<'a> {
    name: &'a str,
    /// As a shell reads them.
    arguments: &'a str,
}

impl<'a> Command<'a> {
    /// `None` for any other text, and for a command that names its manifests.
    fn parse(text: &'a str) -> Option<Self> {
        // A bare -f only says that the command needs the manifests.
        let rest = text.strip_prefix("queuebox ")?.trim_end_matches(" -f");
        let (name, arguments) = rest.split_once(' ').unwrap_or((rest, ""));
        let bare = String::from_iter(unquoted(arguments).map(|(_, character)| character));
        let is_complete = bare.split(' ').any(|word| ["-f", "--config"].contains(&word));
        (COMMANDS.contains(&name) && !is_complete).then_some(Self { name, arguments })
    }

    fn for_reader(&self, reader: &Reader) -> Option<String> {
        let Self { name, arguments } = *self;
        let (start, options) = match reader {
            Reader::Program(options) => (format!("queuebox {name} {arguments}"), options),
            Reader::Plugin { .. } if name == "run" => return None,
            Reader::Plugin { relay, options } => (format!("kubectl queuebox {name} {relay} {arguments}"), options),
        };
        Some(options.iter().fold(start.trim_end().to_owned(), |line, word| line + " " + &shell_word(word)))
    }
}

/// Records which manifests this process has loaded. The reader of a pod's log has the plugin, and not the pod's files.
pub(crate) fn choose_reader(given: &Given, target: Target, relay: &Relay) {
    let plugin = |options| Reader::Plugin { relay: relay.name.clone(), options };
    READER.get_or_init(|| match std::env::var(PLUGIN_VARIABLE) {
        Ok(options) => plugin(options.lines().map(str::to_owned).collect()),
        Err(_) if target == Target::Cluster => plugin(vec!["-n".to_owned(), relay.namespace.clone()]),
        Err(_) => Reader::Program(options(given)),
    });
}

/// Whether the kubectl plugin runs this process.
pub fn is_under_plugin() -> bool {
    std::env::var_os(PLUGIN_VARIABLE).is_some()
}

/// Completes the commands in a sentence.
pub fn in_text(text: &str) -> Cow<'_, str> {
    complete(text, READER.get(), |command| command)
}

/// Completes the commands in lines of output. Without manifests, a last line asks for them.
pub fn in_lines(text: &str) -> String {
    let lacks_manifests = READER.get().is_none() && commands(text).any(|at| Command::parse(&text[at]).is_some());
    let request = if lacks_manifests { "To run these commands, add -f with your manifests.\n" } else { "" };
    format!("{}{request}", in_text(text))
}

/// Completes the commands in a line of the log, which may be JSON.
pub(crate) fn in_log(line: &str) -> Cow<'_, str> {
    let escape = |command: String| command.replace('\\', r"\\").replace('"', "\\\"");
    complete(line, READER.get(), |command| if line.starts_with('{') { escape(command) } else { command })
}

/// Completes the commands in the sentences of a result.
///
/// # Errors
/// Never, because results are plain data.
pub fn in_json(result: &impl Serialize) -> anyhow::Result<Value> {
    fn visit(value: &mut Value) {
        match value {
            Value::Array(items) => items.iter_mut().for_each(visit),
            Value::Object(fields) => {
                for (name, field) in fields {
                    match field {
                        Value::String(text) if SENTENCES.contains(&name.as_str()) => *text = in_text(text).into_owned(),
                        _ => visit(field),
                    }
                }
            }
            _ => {}
        }
    }
    let mut value = serde_json::to_value(result)?;
    visit(&mut value);
    Ok(value)
}

fn complete<'a>(text: &'a str, reader: Option<&Reader>, encode: impl Fn(String) -> String) -> Cow<'a, str> {
    let Some(reader) = reader.filter(|_| text.contains("`queuebox ")) else { return text.into() };
    let mut completed = String::new();
    let mut copied = 0;
    for at in commands(text) {
        if let Some(command) = Command::parse(&text[at.clone()]).and_then(|command| command.for_reader(reader)) {
            completed += &text[copied..at.start];
            completed += &encode(command);
            copied = at.end;
        }
    }
    (completed + &text[copied..]).into()
}

/// Where the commands are, without their backticks. A quoted name in a command may have a backtick too.
fn commands(text: &str) -> impl Iterator<Item = Range<usize>> {
    let mut searched = 0;
    std::iter::from_fn(move || {
        let start = searched + text[searched..].find("`queuebox ")? + 1;
        let (length, _) = unquoted(&text[start..]).find(|(_, character)| *character == '`')?;
        searched = start + length + 1;
        Some(start..start + length)
    })
}

/// The characters of a command that are outside of the quotes of [`shell_word`], with their places.
fn unquoted(command: &str) -> impl Iterator<Item = (usize, char)> {
    let mut is_quoted = false;
    command.char_indices().filter(move |(at, character)| {
        if *character == '\'' {
            is_quoted = !is_quoted && !command[..*at].ends_with('\\');
        }
        !is_quoted
    })
}

fn options(given: &Given) -> Vec<String> {
    let option = |name: &str, path: &Path| [name.to_owned(), path.to_string_lossy().into_owned()];
    let mut options = Vec::from_iter(given.files.iter().flat_map(|path| option("-f", path)));
    options.extend(given.secrets.iter().flat_map(|path| option("--secrets", path)));
    options.extend(given.relay.iter().flat_map(|name| ["--relay".to_owned(), name.clone()]));
    match &given.config {
        Some(Some(path)) => options.extend(option("--config", path)),
        Some(None) => options.push("--config".to_owned()),
        None => {}
    }
    options
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_files(text: &str, files: &[&str]) -> String {
        let given = Given { files: files.iter().map(Into::into).collect(), ..Given::default() };
        complete(text, Some(&Reader::Program(options(&given))), |command| command).into_owned()
    }

    #[test]
    fn a_bare_option_gets_the_manifests_once() {
        let completed = with_files("`queuebox explain -f`", &["shop.yaml"]);
        assert_eq!(completed, "`queuebox explain -f shop.yaml`");
        assert_eq!(with_files(&completed, &["shop.yaml"]), completed);
    }

    #[test]
    fn a_path_stays_one_word() {
        assert_eq!(
            with_files("`queuebox resume mail` ends it, unlike `replay`", &["shop.yaml", "ada's $files"]),
            r"`queuebox resume mail -f shop.yaml -f 'ada'\''s $files'` ends it, unlike `replay`"
        );
    }

    #[test]
    fn a_quoted_name_stays_as_it_is() {
        for name in ["tick`s", "it's `a` b", "a -f b"] {
            let command = format!("queuebox trigger {} --remove", shell_word(name));
            let completed = with_files(&format!("table {name}: run `{command}`, or `queuebox doctor`"), &["a.yaml"]);
            assert_eq!(completed, format!("table {name}: run `{command} -f a.yaml`, or `queuebox doctor -f a.yaml`"));
        }
    }

    #[test]
    fn the_plugin_takes_the_relay_after_the_name_of_the_command() {
        let reader = Reader::Plugin { relay: "shop".to_owned(), options: vec!["--namespace=a".to_owned()] };
        assert_eq!(
            complete("`queuebox dead-letters list --table inbox`, `queuebox doctor`", Some(&reader), |command| command),
            "`kubectl queuebox dead-letters shop list --table inbox --namespace=a`, \
             `kubectl queuebox doctor shop --namespace=a`"
        );
    }
}
