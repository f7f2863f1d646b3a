//! Completes the commands in an explanation, so that they run as they are printed.

use std::path::Path;

use crate::manifests::Given;

/// The commands that an explanation suggests, and that need manifests.
const COMMANDS: [&str; 7] = ["dead-letters", "resume", "pause", "cancel", "explain", "doctor", "migrate"];

/// Adds the user's choice of manifests to each command in backticks.
pub(super) fn with_manifests(text: &str, given: &Given) -> String {
    let options = options(given);
    let complete = |part: &str| {
        let command = part.strip_prefix("queuebox ").and_then(|rest| rest.split(' ').next());
        let needs_manifests = command.is_some_and(|command| COMMANDS.contains(&command));
        if !needs_manifests || options.is_empty() {
            return part.to_owned();
        }
        // A bare -f only says that the command needs the manifests.
        format!("{}{options}", part.trim_end_matches(" -f"))
    };
    text.split('`').map(complete).collect::<Vec<_>>().join("`")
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
        assert_eq!(with_manifests("`queuebox explain -f`", &Given::default()), "`queuebox explain -f`");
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
