//! Generated streams of YAML, which QueueBox splits into documents before the library parses them.

use proptest::{
    collection::{btree_map, vec},
    prelude::*,
    sample::select,
    test_runner::RngSeed,
};
use queuebox_api::yaml;
use serde_json::Value;

/// Text with much that looks like the end of a document.
fn text() -> impl Strategy<Value = String> {
    let words = ["---", "...", "\n", "\n", "\r", " ", "\t", "#", "%", "a", "{}", ": ", "\u{feff}", "\u{a0}", "\u{85}"];
    vec(select(words.to_vec()), 0..6).prop_map(|words| words.concat())
}

fn document() -> impl Strategy<Value = Value> {
    let value = prop_oneof![text().prop_map(Value::from), vec(text(), 0..3).prop_map(Value::from)];
    btree_map(prop_oneof!["[a-c]", text()], value, 1..4).prop_map(Value::from_iter)
}

/// Lines that make a valid stream in many orders.
fn stream() -> impl Strategy<Value = String> {
    let content = ["a: 1", "b: |+\n  ---\n  ...", "c: 'x\n  y'", "---d: 1", "...e: 1", "# ---", "", "  ", "{\"f\": 1}"];
    let markers = ["---", "--- # c", "---\t", "--- {g: 1}", "...", "... ", "... # c", "...\n%YAML 1.2\n---"];
    let line = prop_oneof![select(content.to_vec()), select(markers.to_vec())];
    (vec(line, 0..8), select(&["\n", "\r\n"][..])).prop_map(|(lines, end)| (lines.join("\n") + "\n").replace('\n', end))
}

fn values(text: &str) -> Result<Vec<Value>, yaml::SyntaxError> {
    yaml::read(text).into_iter().map(|document| document.map(|document| document.value)).collect()
}

fn by_library(text: &str) -> Option<Vec<Value>> {
    let documents: Vec<Value> = serde_saphyr::from_multiple(text).ok()?;
    Some(documents.into_iter().filter(|document| !document.is_null()).collect())
}

proptest! {
    #![proptest_config(ProptestConfig {
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..ProptestConfig::with_cases(500)
    })]

    #[test]
    fn written_documents_read_the_same(documents in vec(document(), 0..4)) {
        let text = yaml::write_all(&documents);
        prop_assert_eq!(values(&text), Ok(documents), "{:?}", text);
    }

    #[test]
    fn a_stream_of_json_has_its_values_as_documents(documents in vec(document(), 1..4), gap in "[ \n]{0,2}") {
        let text = Vec::from_iter(documents.iter().map(|document| format!("{document:#}"))).join(&gap);
        prop_assert_eq!(values(&text), Ok(documents), "{:?}", text);
    }

    #[test]
    fn a_valid_stream_has_the_documents_that_the_library_finds(text in stream()) {
        if let Some(expected) = by_library(&text) {
            prop_assert_eq!(values(&text), Ok(expected));
        }
    }

    #[test]
    fn a_broken_document_leaves_the_others_and_their_lines(
        (before, after) in (document(), document()),
        broken in select(&["a: [1", "a: \"x", "a: 'x", "a: {b: 1", "a: *none", "a: b: c"][..]),
    ) {
        let start = format!("{}---\n{broken}\n", yaml::write(&before));
        let documents = yaml::read(&format!("{start}---\n{}", yaml::write(&after)));
        let found = Vec::from_iter(documents.into_iter().map(|it| it.ok().map(|it| (it.line, it.value))));
        prop_assert_eq!(found, [Some((1, before)), None, Some((start.lines().count() + 1, after))]);
    }
}
