//! The files of a release, made by the script that the workflow calls.

use std::{path::Path, process::Command};

use queuebox_testkit as testkit;
use serde_json::Value;

use super::{documents, of_kind, read, run, template, tool};

pub const VERSION: &str = env!("CARGO_PKG_VERSION");

/// `.ci/release` of a checkout with these arguments.
pub fn release(root: &Path, arguments: &[&str]) -> Result<String, String> {
    run(Command::new(root.join(".ci/release")).args(arguments).env("HELM", tool("helm").get_program()))
}

#[test]
fn packaged_chart_and_install_file_pin_the_image() {
    let files = tempfile::tempdir().unwrap();
    let digest = format!("sha256:{}", "0a".repeat(32));
    let directory = files.path().to_str().unwrap();
    let arguments = ["chart", VERSION, "registry.example/team/queuebox", &digest, directory];
    release(&testkit::workspace_root(), &arguments).unwrap();

    let rendered = template(&files.path().join(format!("queuebox-{VERSION}.tgz")), &[]).unwrap();
    let install = documents(&std::fs::read_to_string(files.path().join("install.yaml")).unwrap());
    assert_eq!((of_kind(&install, "Namespace").len(), of_kind(&install, "CustomResourceDefinition").len()), (1, 3));
    let image = format!("registry.example/team/queuebox@{digest}");
    for objects in [documents(&rendered), install] {
        let operator = &of_kind(&objects, "Deployment")[0]["spec"]["template"]["spec"]["containers"][0];
        assert_eq!(operator["image"], image.as_str());
        let workers = operator.to_string();
        assert!(workers.matches(&image).count() == 2, "the workers have the same image: {workers}");
    }

    let other = format!("sha256:{}", "0b".repeat(32));
    for (values, operator, workers) in [
        ("image.tag=hotfix", "registry.example/team/queuebox:hotfix", None),
        ("image.repository=my.example/qb,image.tag=hotfix", "my.example/qb:hotfix", None),
        ("image.repository=my.example/qb", &format!("my.example/qb@{digest}"), None),
        ("global.imageRegistry=mirror.example", &format!("mirror.example/team/queuebox@{digest}"), None),
        (&format!("image.tag=hotfix,image.digest={other}"), &format!("registry.example/team/queuebox@{other}"), None),
        ("worker.image.tag=hotfix", &image, Some("registry.example/team/queuebox:hotfix")),
        ("worker.image.repository=my.example/qb,worker.image.tag=1a", &image, Some("my.example/qb:1a")),
    ] {
        let chart = files.path().join(format!("queuebox-{VERSION}.tgz"));
        let objects = documents(&template(&chart, &["--set=crds.enabled=false", "--set", values]).unwrap());
        let container = &of_kind(&objects, "Deployment")[0]["spec"]["template"]["spec"]["containers"][0];
        assert_eq!(container["image"], operator, "{values}");
        let variable = serde_json::json!({"name": "QUEUEBOX_WORKER_IMAGE", "value": workers.unwrap_or(operator)});
        assert!(container["env"].as_array().unwrap().contains(&variable), "{values}: {container:#}");
    }
}

#[test]
fn release_notes_are_those_of_the_version() {
    let copy = tempfile::tempdir().unwrap();
    for file in [".ci/release", "Cargo.toml", "charts/queuebox/Chart.yaml"] {
        std::fs::create_dir_all(copy.path().join(file).parent().unwrap()).unwrap();
        std::fs::copy(testkit::workspace_root().join(file), copy.path().join(file)).unwrap();
    }
    let changelog = |text: &str| std::fs::write(copy.path().join("CHANGELOG.md"), text).unwrap();
    changelog(&format!(
        "# Changelog\n\n## Unreleased\n\nlater\n\n## {VERSION} - 2026-01-01\n\n### Added\n\n- this\n\n## 0.0.9\n\nearlier\n"
    ));
    assert_eq!(release(copy.path(), &["notes", VERSION]).unwrap().trim(), "### Added\n\n- this");
    changelog(&format!("## [{VERSION}] - 2026-01-01\n\nfinal\n\n## {VERSION}-rc.1\n\ncandidate\n"));
    assert_eq!(release(copy.path(), &["notes", VERSION]).unwrap().trim(), "final");
    changelog("# Changelog\n\n## Unreleased\n\nlater\n");
    assert!(release(copy.path(), &["notes", VERSION]).unwrap_err().contains("has no section"));
    assert!(release(copy.path(), &["notes", "9.9.9"]).unwrap_err().contains("has another version"));
}

#[test]
fn released_files_link_to_the_repository_of_the_release() {
    let copy = tempfile::tempdir().unwrap();
    let linking = [
        "charts/queuebox/values.yaml",
        "charts/queuebox/Chart.yaml",
        "deploy/monitoring/alerts.yaml",
        "docs/book.toml",
    ];
    for file in linking.into_iter().chain([".ci/release", "Cargo.toml"]) {
        std::fs::create_dir_all(copy.path().join(file).parent().unwrap()).unwrap();
        std::fs::copy(testkit::workspace_root().join(file), copy.path().join(file)).unwrap();
    }
    run(Command::new("sh").args(["-c", "git init --quiet && git add ."]).current_dir(copy.path())).unwrap();
    assert!(release(copy.path(), &["repository", "https://a.example/b|c"]).unwrap_err().contains("invalid address"));
    release(copy.path(), &["repository", "https://forge.example/team/qb"]).unwrap();
    release(copy.path(), &["source", "."]).unwrap();
    for file in linking {
        let arguments = ["-xOf", &format!("queuebox-{VERSION}-source.tar.gz"), &format!("queuebox-{VERSION}/{file}")];
        let text = run(Command::new("tar").args(arguments).current_dir(copy.path())).unwrap();
        assert!(text.contains("https://forge.example/team/qb/") && !text.contains("//git.example"), "{file}: {text}");
    }
}

/// The steps that differ by platform run on GitHub only; what they call is there, and each job finds what it needs.
#[test]
fn workflow_calls_what_there_is() {
    let workflow: Value = documents(&read(".github/workflows/release.yaml")).remove(0);
    let jobs = workflow["jobs"].as_object().unwrap();
    for (name, job) in jobs {
        let needs = match &job["needs"] {
            Value::String(one) => vec![one.as_str()],
            Value::Array(several) => several.iter().filter_map(Value::as_str).collect(),
            _ => Vec::new(),
        };
        assert!(needs.iter().all(|needed| jobs.contains_key(*needed)), "{name}: {needs:?}");
    }
    let text = workflow.to_string();
    for command in ["repository", "notes", "program", "all"] {
        assert!(text.contains(&format!(".ci/release {command}")), "{command}");
    }
}
