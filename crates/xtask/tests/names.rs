//! The manifest fields and flags that the text of the manual names exist. `tests/surface` lists those of the program.

// Helpers of tests may unwrap like tests.
#![allow(clippy::unwrap_used)]

use std::{collections::BTreeSet, fs, path::Path};

use pulldown_cmark::{Event, Parser};

/// Names of other programs, of files, of the keys of `queuebox.yml`, and of the members of messages and of the
/// operator's responses.
const OTHER_NAMES: &str = "--dupe-window --features --help --job --no-default-features --volumes bodySHA256 database.yml \
    failedAttemptsDropped github.yaml limits.memory loginTimeout maxReceiveCount maxReplicaCount neededWorkers neverSent \
    outbox.publish packageSourceMapping payloadBase64 relay.yaml retryInterval scaleTargetRef schemaFilter stoppedAt \
    subjectAltName --version --delete-emptydir-data emptyDir setAside unreadableNamespaces outbox.event.order headerBytes \
    claimTimeoutMs database.url inbox.maxBodyBytes outbox.capture.connection outbox.retryBaseDelayMs outbox.retryMaxDelayMs \
    saslMechanism";
/// These pages describe other formats than manifests.
const OTHER_PAGES: [&str; 4] = ["admin-api.md", "configuration-file.md", "connection-strings.md", "status.md"];

fn files(directory: &str) -> impl Iterator<Item = (String, String)> {
    let entries = fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(directory)).unwrap().flatten();
    entries.filter_map(|it| Some((it.file_name().into_string().ok()?, fs::read_to_string(it.path()).ok()?)))
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|it: char| !it.is_alphanumeric() && !"-_".contains(it))
}

#[test]
fn the_manual_names_only_fields_and_flags_that_exist() {
    let surface: Vec<_> = files("tests/surface").collect();
    let known: BTreeSet<&str> = surface.iter().flat_map(|(_, text)| words(text)).collect();
    let paths = |file| surface.iter().find(|it| it.0 == file).unwrap().1.replace("[]", "");
    let (fields, values) = (paths("crds.txt"), paths("chart.txt"));
    let is_unknown = |code: &str| {
        let is_other = |name| OTHER_NAMES.split(' ').any(|it| it == name);
        if code.starts_with("--") || code.starts_with("queuebox ") {
            return words(code).any(|it| it.len() > 2 && it.starts_with("--") && !known.contains(it) && !is_other(it));
        }
        let name = code.split(": ").next().unwrap();
        let is_field = |part: &str| part.starts_with(char::is_lowercase) && part.chars().all(char::is_alphanumeric);
        match name.split_once('.') {
            _ if is_other(name) || !name.split('.').all(is_field) => false,
            Some((first, _)) => {
                fields.contains(&format!(".{first}.")) && !fields.contains(name) && !values.contains(name)
            }
            None => name.contains(char::is_uppercase) && !known.contains(name),
        }
    };
    assert!(["pod.volumes", "maxTries: 3", "queuebox run --manifest x"].into_iter().all(is_unknown));
    let mut unknown = Vec::new();
    let libraries = files("clients/python").chain(files("clients/java"));
    let frameworks = libraries.filter(|(page, _)| ["django.md", "spring.md"].contains(&page.as_str()));
    for (page, text) in ["docs/guide", "docs/tutorials", "docs/reference"].into_iter().flat_map(files).chain(frameworks)
    {
        for event in Parser::new(&text).filter(|_| !OTHER_PAGES.contains(&page.as_str())) {
            if let Event::Code(code) = event
                && is_unknown(&code)
            {
                unknown.push(format!("{page}: {code}"));
            }
        }
    }
    assert!(unknown.is_empty(), "the manual names what does not exist: {unknown:#?}");
}
