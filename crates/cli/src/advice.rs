//! Completes the commands that a text advises, so that they run as they are printed.

use std::path::Path;

use crate::manifests::Given;

/// The commands that are advised, and that need manifests.
const COMMANDS: [&str; 12] = [
    "dead-letters",
    "replay",
    "resume",
    "pause",
    "cancel",
    "explain",
    "tail",
    "doctor",
    "migrate",
    "run",
    "send",
    "trigger",
];

/// Adds the user's choice of manifests to each command in backticks. If there is none, a last line asks for it.
pub fn with_manifests(text: &str, given: &Given) -> String {
    if !given.has_manifests() {
        let has_commands = text.split('`').any(needs_manifests);
        let request = if has_commands { "To run these commands, add -f with your manifests.\n" } else { "" };
        return format!("{text}{request}");
    }
    let options = options(given);
    let complete = |part: &str| {
        if !needs_manifests(part) {
            return part.to_owned();
        }
        // A bare -f only says that the command needs the manifests.
        format!("{}{options}", part.trim_end_matches(" -f"))
    };
    text.split('`').map(complete).collect::<Vec<_>>().join("`")
}

fn needs_manifests(command: &str) -> bool {
    let name = command.strip_prefix("queuebox ").and_then(|rest| rest.split(' ').next());
    name.is_some_and(|name| COMMANDS.contains(&name))
}

fn options(given: &Given) -> String {
    let option = |name: &str, path: &Path| format!(" {name} {}", for_shell(&path.to_string_lossy()));
    let mut options: String = given.files.iter().map(|path| option("-f", path)).collect();
    options.extend(given.secrets.as_ref().map(|path| option("--secrets", path)));
    options.extend(given.relay.as_ref().map(|name| format!(" --relay {}", for_shell(name))));
    match &given.config {
        Some(Some(path)) => options + &option("--config", path),
        Some(None) => options + " --config",
        None => options,
    }
}

fn for_shell(word: &str) -> String {
    if word.chars().all(|it| it.is_ascii_alphanumeric() || "/._-".contains(it)) {
        return word.to_owned();
    }
    format!("'{}'", word.replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bare_option_gets_the_manifests() {
        let given = Given { files: vec!["shop.yaml".into()], ..Given::default() };
        assert_eq!(with_manifests("`queuebox explain -f`", &given), "`queuebox explain -f shop.yaml`");
    }

    #[test]
    fn a_path_stays_one_word() {
        let given = Given { files: vec!["shop.yaml".into(), "ada's $files".into()], ..Given::default() };
        assert_eq!(
            with_manifests("`queuebox resume mail` ends it, unlike `replay`", &given),
            r"`queuebox resume mail -f shop.yaml -f 'ada'\''s $files'` ends it, unlike `replay`"
        );
    }
}
