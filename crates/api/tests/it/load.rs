//! Files, directories, documents, and the secrets beside them.

use std::fs;

use queuebox_api::{Kind, Reference, SecretResolver as _, Target, check, load};

#[test]
fn files_and_folders_are_read_in_order() {
    let folder = tempfile::tempdir().unwrap();
    let at = |name: &str| folder.path().join(name);
    fs::create_dir(at("sub")).unwrap();
    fs::create_dir(at("..data")).unwrap();
    fs::write(at("..data/x.yaml"), "kind: Broken").unwrap();
    fs::write(at("README.md"), "not a manifest").unwrap();
    fs::write(
        at("a.yaml"),
        "apiVersion: queuebox.io/v1alpha1\nkind: Relay\nmetadata: {name: shop}\n---\napiVersion: v1\nkind: Secret\nmetadata: {name: s}\n\
         data: {a: Y2FuYXJ5Cg==}\nstringData: {b: plain}\n---\napiVersion: v1\nkind: ConfigMap\nmetadata: {name: c}\ndata: {ca.crt: PEM}\n",
    )
    .unwrap();
    fs::write(
        at("sub/b.json"),
        r#"{"apiVersion": "v1", "kind": "List", "items": [{"apiVersion": "queuebox.io/v1alpha1", "kind": "Destination",
            "metadata": {"name": "out", "uid": "u-1"}, "spec": {"http": {"url": "https://out.example"}}, "status": {}}]}"#,
    )
    .unwrap();
    let manifests = load([folder.path()]);
    assert_eq!(manifests.problems, []);
    let names: Vec<(Kind, &str)> = manifests.objects.iter().map(|object| (object.kind, object.name.as_str())).collect();
    assert_eq!(names, [(Kind::Relay, "shop"), (Kind::Destination, "out")]);
    let secret = |key: &str| {
        let reference = Reference::SecretKey { name: "s".into(), key: key.into() };
        manifests.secrets.resolve(&reference).unwrap().expose().to_owned()
    };
    assert_eq!((secret("a"), secret("b")), ("canary".to_owned(), "plain".to_owned()));
    assert!(!format!("{manifests:?}").contains("canary"));
    assert!(check(&manifests, Target::Local).into_relay(None).is_ok());
}

#[test]
fn what_cannot_be_read_is_named() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("m.yaml");
    fs::write(
        &file,
        "a: {b: 1, b: 2}\n---\njust text\n---\nkind: Relay\nmetadata: {name: a}\n---\napiVersion: queuebox.io/v1\nkind: Relay\nmetadata: {name: b}\n---\n\
         apiVersion: queuebox.io/v1alpha1\nkind: Rely\n---\napiVersion: apps/v1\nkind: Deployment\nmetadata: {name: d}\n---\n\
         apiVersion: queuebox.io/v1alpha1\nkind: Relay\nmetadata: {name: A_b, lables: {}}\nspce: {}\n---\n\
         apiVersion: queuebox.io/v1alpha1\nkind: Relay\n---\nkind: Secret\napiVersion: v1\nmetadata: {name: s}\ndata: {a: canary-7731}\n",
    )
    .unwrap();
    let manifests = load([file.clone(), folder.path().join("nothing.yaml")]);
    let here = file.display().to_string();
    let text = |problems: &[queuebox_api::Problem]| {
        let all: Vec<String> = problems.iter().map(|problem| problem.to_string().replace(&here, "m.yaml")).collect();
        all.join("\n").replace(&folder.path().display().to_string(), "DIR")
    };
    insta::assert_snapshot!("unreadable", text(&manifests.problems));
    insta::assert_snapshot!("foreign", text(&manifests.warnings));
}

#[test]
fn an_empty_folder_is_a_mistake() {
    let folder = tempfile::tempdir().unwrap();
    let manifests = load([folder.path()]);
    assert_eq!(manifests.problems[0].message, "the directory contains no .yaml, .yml or .json file");
}

#[test]
fn one_name_twice_is_a_mistake() {
    let folder = tempfile::tempdir().unwrap();
    let relay = "apiVersion: queuebox.io/v1alpha1\nkind: Relay\nmetadata: {name: shop}\n";
    fs::write(folder.path().join("a.yaml"), relay).unwrap();
    fs::write(folder.path().join("b.yaml"), relay).unwrap();
    let manifests = load([folder.path()]);
    assert_eq!(manifests.problems.len(), 1);
    assert!(manifests.problems[0].message.starts_with("duplicate name: also defined in "));
}

#[test]
fn manifests_are_read_as_tools_write_them() {
    let relay = r#"{"apiVersion": "queuebox.io/v1alpha1", "kind": "Relay", "metadata": {"name": "shop"}}"#;
    let secret = r#""metadata": {"name": "s"}, "data": {"token": "YQ==", "store.p12": "MIL/AA=="}"#;
    let whole = format!(r#"{{"apiVersion": "v1", "kind": "Secret", {secret}}}"#);
    let texts = [
        format!("[{relay}, {whole}]"),
        format!("--- # from a chart\n---\nnull\n---\n{relay}\n---\n{whole}\n"),
        format!(
            r#"{{"apiVersion": "queuebox.io/v1alpha1", "kind": "RelayList", "items": [{relay}]}}
---
               {{"apiVersion": "v1", "kind": "SecretList", "items": [{{{secret}}}]}}"#
        ),
    ];
    let utf_16 = format!("\u{feff}{relay}\r\n---\r\n{whole}\r\n").encode_utf16().flat_map(u16::to_le_bytes).collect();
    for saved in texts.map(String::into_bytes).into_iter().chain([utf_16]) {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("all.yaml"), &saved).unwrap();
        fs::write(folder.path().join("kustomization.yaml"), "resources: [all.yaml]\n").unwrap();
        let manifests = load([folder.path()]);
        assert_eq!(manifests.problems, [], "{}", String::from_utf8_lossy(&saved));
        assert_eq!(manifests.objects.iter().map(|object| &object.name).collect::<Vec<_>>(), ["shop"]);
        assert_eq!(
            manifests.warnings.iter().map(|it| &it.message).collect::<Vec<_>>(),
            ["the kustomization is ignored"]
        );
        let value = |key: &str| manifests.secrets.resolve(&Reference::SecretKey { name: "s".into(), key: key.into() });
        assert_eq!(value("token").unwrap().expose(), "a");
        assert_eq!(value("store.p12").unwrap_err().reason, "the value is not text");
    }
}

#[test]
fn an_item_that_is_no_manifest_is_a_mistake() {
    let mut manifests = queuebox_api::Manifests::default();
    manifests.add_text("m.yaml", "{apiVersion: v1, kind: List, items: [relay.yaml]}");
    assert_eq!(manifests.problems[0].to_string(), "m.yaml:1: the document is not a manifest");
}

#[test]
fn a_connection_string_is_not_taken_for_something_else() {
    let variables = queuebox_api::single_file::Variables::default();
    let converted =
        queuebox_api::single_file::read("q.yml", "database: {url: 'Host=h;Password=canary-7731'}", &variables);
    let said = converted.manifests.problems[0].to_string();
    assert!(said.contains("database.type: required") && !said.contains("canary"), "{said}");
    let converted =
        queuebox_api::single_file::read("q.yml", "database: {type: sqlite, url: 'Data Source=a.db'}", &variables);
    let warnings = check(&converted.manifests, Target::Local).warnings;
    assert!(warnings.iter().any(|it| it.message.contains("looks like a connection string")), "{warnings:?}");
}

#[test]
fn a_destination_without_a_usable_type_is_not_dropped() {
    let read = |kind: &str| {
        let text = format!("destinations: {{a: {{type: {kind}, baseUrl: 'https://a.example'}}}}");
        queuebox_api::single_file::read("q.yml", &text, &queuebox_api::single_file::Variables::default()).manifests
    };
    assert!(read("null").objects.iter().any(|object| object.kind == Kind::Destination));
    assert_eq!(read("[http]").problems[0].path, "destinations.a.type");
}
