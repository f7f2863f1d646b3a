//! Generated documents of YAML, which QueueBox writes and reads again.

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

fn values(text: &str) -> Result<Vec<Value>, yaml::SyntaxError> {
    yaml::read(text).into_iter().map(|document| document.map(|document| document.value)).collect()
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
}
