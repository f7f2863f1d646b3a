//! Generated forms, judged by the implementation of the URL standard in the crate `url`.

use proptest::{collection::vec, prelude::*, sample::select, test_runner::RngSeed};
use queuebox_core::ports::Received;
use serde_json::{Map, Value, json};
use url::form_urlencoded;

use super::{is_form, to_json};

fn encoded(fields: &[(String, String)]) -> String {
    form_urlencoded::Serializer::new(String::new()).extend_pairs(fields).finish()
}

/// The JSON text that stands for these fields.
fn object_of(fields: impl IntoIterator<Item = (String, String)>) -> String {
    let mut lists = Map::new();
    for (name, value) in fields {
        lists.entry(name).or_insert(json!([])).as_array_mut().unwrap().push(value.into());
    }
    for list in lists.values_mut().filter(|list| list.get(1).is_none()) {
        *list = list[0].take();
    }
    Value::Object(lists).to_string()
}

fn text() -> impl Strategy<Value = String> {
    vec(any::<char>(), 0..6).prop_map(String::from_iter)
}

/// Bodies as careless senders write them, with stray separators and broken escapes.
fn careless_body() -> impl Strategy<Value = Vec<u8>> {
    let words =
        ["a", "b", "=", "=", "&", "&", "+", " ", "%", "%2", "%26", "%2B", "%3d", "%C3%BC", "%FC", "ü", "\"", ";"];
    let words = words.map(str::as_bytes).into_iter().chain([&b"\xfc"[..]]);
    vec(select(Vec::from_iter(words)), 0..10).prop_map(|words| words.concat())
}

proptest! {
    #![proptest_config(ProptestConfig {
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..ProptestConfig::with_cases(500)
    })]

    #[test]
    fn an_encoded_form_keeps_its_fields_and_their_order(
        fields in vec((prop_oneof!["[ab]", "\\PC{1,4}"], text()), 1..6),
        end in "(\r?\n)?",
    ) {
        let headers = vec![("Content-Type".to_owned(), "application/x-www-form-urlencoded".to_owned())];
        let received = Received { body: (encoded(&fields) + &end).into(), headers, ..Received::default() };
        prop_assert!(is_form(&received));
        prop_assert_eq!(to_json(&received.body), Ok(object_of(fields).into()));
    }

    #[test]
    fn a_careless_form_is_read_as_the_standard_says_unless_it_is_not_utf8(body in careless_body()) {
        let expected = object_of(form_urlencoded::parse(body.trim_ascii_end()).into_owned());
        let is_utf8 = !expected.contains(char::REPLACEMENT_CHARACTER);
        prop_assert_eq!(to_json(&body).ok(), is_utf8.then(|| expected.into()));
    }

    #[test]
    fn a_wrapped_object_keeps_its_bytes(text in text(), number in "[1-9][0-9]{0,30}(\\.[0-9]{0,3}0)?") {
        let object = format!(r#"{{ "text": {}, "number": {number} }}"#, json!(text));
        let body = encoded(&[("payload".to_owned(), object.clone())]);
        prop_assert_eq!(to_json(body.as_bytes()), Ok(object.into()));
    }
}
