//! The accept and deny table against our own checks. The tests of the operator give the same table to an API server, which runs the CEL rules.

use queuebox_api::{Kind, Manifests, Target, check, check::schema_problems, load::Object, yaml};
use serde_json::{Value, json};

struct Row {
    name: String,
    kind: Kind,
    spec: Value,
    is_update: bool,
    decides: String,
}

fn rows() -> Vec<Row> {
    let text = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/accept-deny.yaml")).unwrap();
    let document = yaml::read(&text).remove(0).unwrap();
    let word = |row: &Value, field: &str| row[field].as_str().unwrap_or_else(|| panic!("{field} in {row}")).to_owned();
    let list = document.value.as_array().unwrap().clone();
    list.iter()
        .map(|row| Row {
            name: word(row, "name"),
            kind: Kind::parse(&word(row, "kind")).unwrap(),
            spec: row["spec"].clone(),
            is_update: row.get("old").is_some(),
            decides: word(row, "decides"),
        })
        .collect()
}

fn check_problems(row: &Row) -> Vec<String> {
    let object = |kind: Kind, name: &str, spec: Value| Object {
        file: "table".into(),
        kind,
        namespace: "default".into(),
        name: name.into(),
        uid: None,
        spec,
        single_file: false,
    };
    let own = |kind: Kind, other: Value| if kind == row.kind { row.spec.clone() } else { other };
    let relay = json!({
        "database": {"postgres": {"host": "h", "database": "d", "username": "u"}},
        "routes": [{"topics": ["**"], "destinations": ["out"]}]
    });
    let mut objects = vec![
        object(Kind::Relay, "shop", own(Kind::Relay, relay)),
        object(Kind::Destination, "out", own(Kind::Destination, json!({"http": {"url": "https://out.example"}}))),
    ];
    if row.kind == Kind::Source {
        objects.push(object(Kind::Source, "in", row.spec.clone()));
    }
    let manifests = Manifests { objects, ..Manifests::default() };
    check(&manifests, Target::Cluster).problems.iter().map(ToString::to_string).collect()
}

#[test]
fn the_checks_decide_as_the_table_says() {
    let mut failures = Vec::new();
    for row in rows() {
        let (schema, check) = (schema_problems(row.kind, &row.spec), check_problems(&row));
        // The checks know everything that the API server knows, except what was there before.
        let is_known = check.is_empty() == (row.decides == "accept") || row.is_update;
        if schema.is_empty() == (row.decides == "schema") || !is_known {
            failures.push(format!("{} {}: {}\n  {schema:?}\n  {check:?}", row.kind, row.name, row.decides));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}
