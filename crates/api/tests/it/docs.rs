//! Users copy the manifests of the README, of the manual and of `deploy/`.

use std::{
    fs,
    path::{Path, PathBuf},
};

use queuebox_api::{Manifests, Target, check};
use serde_json::Value;

const API_VERSION: &str = "apiVersion: queuebox.io/";

/// The files at or below a path of the repository.
fn files(path: impl AsRef<Path>) -> Vec<PathBuf> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(path);
    if path.is_file() {
        return vec![path];
    }
    fs::read_dir(path).unwrap().flat_map(|entry| files(entry.unwrap().path())).collect()
}

/// The text of a YAML file, or the YAML blocks of a page.
fn yaml_in(file: &Path) -> Vec<String> {
    let text = || fs::read_to_string(file).unwrap();
    let block = |rest: &str| rest.split_once('\n').unwrap().1.split("```").next().unwrap().to_owned();
    match file.extension().and_then(|extension| extension.to_str()) {
        Some("yaml") => vec![text()],
        Some("md") => text().split("```yaml").skip(1).map(block).collect(),
        _ => Vec::new(),
    }
}

#[test]
fn documented_manifests_are_valid() {
    let mut found = 0;
    for page in ["docs/guide", "docs/reference", "README.md"].into_iter().flat_map(files) {
        for block in yaml_in(&page).iter().filter(|block| block.starts_with(API_VERSION)) {
            let mut manifests = Manifests::default();
            manifests.add_text(&page.display().to_string(), block);
            let report = check(&manifests, Target::Local);
            assert!(report.problems.is_empty() && report.warnings.is_empty(), "{}: {report:?}", page.display());
            found += 1;
        }
    }
    assert!(found >= 5, "the manifests were found: {found}");
}

/// Without these fields, messages go to an unnamed local file, and tables grow without end.
#[test]
fn every_whole_manifest_is_safe_to_copy() {
    let (mut relays, mut missing) = (0, Vec::new());
    for file in ["deploy", "docs", "README.md"].into_iter().flat_map(files) {
        let texts = yaml_in(&file);
        let documents = texts.iter().flat_map(|text| text.split("\n---\n"));
        for document in documents.filter(|it| it.lines().any(|line| line.starts_with(API_VERSION))) {
            let object: Value = serde_saphyr::from_str(document).unwrap();
            let (kind, spec) = (&object["kind"], &object["spec"]);
            let required: &[&str] = if kind == "Relay" {
                relays += 1;
                &["/database", "/retention/outbox/deadMaxAge", "/retention/inbox/deadMaxAge"]
            } else {
                &[]
            };
            let absent = required.iter().filter(|field| spec.pointer(field).is_none());
            missing.extend(absent.map(|field| format!("{}: spec{}", file.display(), field.replace('/', "."))));
        }
    }
    assert!(missing.is_empty(), "add these fields as `queuebox init` writes them: {missing:#?}");
    assert!(relays >= 50, "the Relays were found: {relays}");
}
