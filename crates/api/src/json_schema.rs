//! The three kinds as one JSON Schema, from which editors complete, explain and check the fields of a manifest.
//!
//! It is made from the CRDs. Rules between fields are not part of it, so it doesn't replace `queuebox check`.

use serde_json::{Value, json};

use crate::{
    crd::{self, Kind},
    spec::API_VERSION,
};

/// The schema as the text of a file.
pub fn text() -> String {
    let of_kinds = Kind::ALL.map(|kind| {
        let mut spec = crd::crd(kind).pointer_mut(crd::SPEC).map(Value::take).unwrap_or_default();
        to_json_schema(&mut spec);
        json!({
            "if": {"required": ["kind"], "properties": {"kind": {"const": kind.as_str()}}},
            "then": {"properties": {"spec": spec}},
        })
    });
    let (text, texts) =
        (json!({"type": "string"}), json!({"type": "object", "additionalProperties": {"type": "string"}}));
    let schema = json!({
        "$schema": "http://json-schema.org/draft-07/schema#",
        "title": "QueueBox",
        "type": "object",
        "required": ["apiVersion", "kind", "metadata"],
        "properties": {
            "apiVersion": {"enum": [API_VERSION]},
            "kind": {"enum": Kind::ALL.map(Kind::as_str)},
            "metadata": {
                "type": "object",
                "required": ["name"],
                "properties": {"name": text, "namespace": text, "labels": texts, "annotations": texts},
            },
            "spec": {"type": "object"},
            "status": {"type": "object"},
        },
        "additionalProperties": false,
        "allOf": of_kinds,
    });
    format!("{schema}\n")
}

/// Replaces the extensions of Kubernetes with plain JSON Schema. An unknown field becomes an error, as for `check`.
fn to_json_schema(schema: &mut Value) {
    let Some(object) = schema.as_object_mut() else { return };
    if object.contains_key("x-kubernetes-int-or-string") {
        object.insert("type".to_owned(), json!(["integer", "string"]));
    }
    if object.contains_key("properties") && !object.contains_key("x-kubernetes-preserve-unknown-fields") {
        object.insert("additionalProperties".to_owned(), json!(false));
    }
    object.retain(|keyword, _| !keyword.starts_with("x-kubernetes-") && keyword != "format");
    for (keyword, inner) in object {
        match (keyword.as_str(), inner) {
            ("properties", Value::Object(fields)) => fields.values_mut().for_each(to_json_schema),
            ("items" | "additionalProperties", inner) => to_json_schema(inner),
            _ => {}
        }
    }
}
