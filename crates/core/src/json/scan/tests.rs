use proptest::prelude::*;

use super::*;

fn check(text: &str) -> Result<(), Unusable> {
    scan(text.as_bytes(), Limits::default(), &mut ())
}

fn nested(levels: usize) -> String {
    format!("{}{}", "[".repeat(levels), "]".repeat(levels))
}

#[test]
fn json_is_json() {
    for text in
        ["{}", " [ ] ", "1", "-0.5e+10", "\"\\u00e9\"", "null", "[1,{\"a\":[true,false,null]}]\n", "\"\\ud83d\\ude00\""]
    {
        assert_eq!(check(text), Ok(()), "{text}");
    }
}

#[test]
fn what_is_no_json_is_told_where() {
    for (text, offset) in [
        ("", 0),
        ("{", 1),
        ("{\"a\"}", 4),
        ("[1,]", 3),
        ("01", 1),
        ("[1.]", 3),
        ("tru", 3),
        ("{} x", 3),
        ("[1}", 2),
        ("[\n1,\n x]", 6),
    ] {
        assert_eq!(check(text), Err(Unusable::NotJson { offset }), "{text}");
    }
    assert_eq!(scan(b"\"\xff\"", Limits::default(), &mut ()), Err(Unusable::NotJson { offset: 1 }));
}

/// case D23
#[test]
fn what_no_database_stores_is_unusable() {
    assert_eq!(check(r#"{"id":"n1","s":"a\u0000b"}"#), Err(Unusable::Nul));
    assert_eq!(check(r#"{"id":"n2","a\u0000":1}"#), Err(Unusable::Nul));
    assert_eq!(check(r#"{"id":"n3","s":"\ud800"}"#), Err(Unusable::LoneSurrogate));
    assert_eq!(check(r#"["\ude00\ud83d"]"#), Err(Unusable::LoneSurrogate));
    assert_eq!(check(r#"["\ud83d\u0041"]"#), Err(Unusable::LoneSurrogate));
    assert_eq!(check(&"9".repeat(4_300)), Ok(()));
    assert_eq!(check(&"9".repeat(4_301)), Err(Unusable::LongNumber));
    assert_eq!(check(&nested(100)), Ok(()));
    assert_eq!(check(&nested(101)), Err(Unusable::TooDeep { depth_max: 100 }));
    assert!(matches!(check(r#"["\u0000""#), Err(Unusable::NotJson { .. })), "no JSON wins");
}

#[test]
fn exponents_count_with_the_digits_that_they_stand_for() {
    let array = |number: &str, count: usize| format!("[{}]", vec![number; count].join(","));
    for (number, count) in [("1e308", 3_000), ("1e131071", 7), ("1.25e-12", 500_000)] {
        assert_eq!(check(&array(number, count)), Ok(()), "{count} × {number}");
    }
    for (number, count) in [("1e308", 4_000), ("1E+131071", 9), ("1e-16383", 100), ("1e99999999999999999999", 1)] {
        assert_eq!(check(&array(number, count)), Err(Unusable::Exponents { digits_max: 1 << 20 }), "{number}");
    }
}

#[test]
fn a_million_levels_overflow_nothing() {
    assert_eq!(check(&nested(1_000_000)), Err(Unusable::TooDeep { depth_max: 100 }));
}

/// Collects every name and text that the scan meets.
#[derive(Default)]
struct Texts(Vec<String>);

impl Sink for Texts {
    fn name(&mut self, name: &str) {
        self.0.push(name.to_owned());
    }
    fn scalar(&mut self, value: Scalar<'_>) {
        if let Scalar::Text(text) = value {
            self.0.push(text.to_owned());
        }
    }
}

#[test]
fn escapes_are_resolved() {
    let mut texts = Texts::default();
    scan(br#"{"a\u00e9\n":"\ud83d\ude00\/\\\"\b\f\r\t"}"#, Limits::default(), &mut texts).unwrap();
    assert_eq!(texts.0, ["aé\n", "😀/\\\"\u{8}\u{c}\r\t"]);
}

/// Texts that are nearly JSON.
fn nearly_json() -> impl Strategy<Value = String> {
    let piece = prop_oneof![
        Just("{"),
        Just("}"),
        Just("["),
        Just("]"),
        Just(","),
        Just(":"),
        Just("\"a\""),
        Just("\"\\u0041\""),
        Just("1"),
        Just("-"),
        Just("0.5"),
        Just("e3"),
        Just("true"),
        Just("null"),
        Just(" "),
        Just("\\"),
        Just("\""),
        Just("\\ud83d\\ude00"),
        Just("é"),
    ];
    proptest::collection::vec(piece, 0..12).prop_map(|pieces| pieces.concat())
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(400))]

    #[test]
    fn agrees_with_serde(text in nearly_json()) {
        let is_usable = !matches!(check(&text), Err(Unusable::NotJson { .. }));
        prop_assert_eq!(is_usable, is_json(text.as_bytes()), "{}", text);
    }

    #[test]
    fn reads_what_serde_wrote(name in any::<String>(), value in any::<String>()) {
        let text = serde_json::json!({ name.clone(): [value.clone()] }).to_string();
        let mut texts = Texts::default();
        match scan(text.as_bytes(), Limits::default(), &mut texts) {
            Ok(()) => prop_assert_eq!(texts.0, vec![name, value]),
            Err(problem) => prop_assert!(problem == Unusable::Nul && (name.contains('\0') || value.contains('\0'))),
        }
    }
}
