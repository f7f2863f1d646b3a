//! Removes secrets from text before it is printed or stored (contract 10.3).
//!
//! Every log line, `last_error`, condition, event, API answer and command line output passes through [`redact`] or
//! [`redact_with`]. The shared corpus `clients/redaction-corpus.json` fixes the result case by case, for this crate and for
//! each client library; a port that differs in one case is a security defect.
//!
//! Invariants:
//! - Where the text leaves a choice, too much is removed rather than too little.
//! - Time is linear in the length of the text: each search either consumes what it has read or is bounded.
//! - Redacting twice gives the same as redacting once.
//!
//! ```text
//!   text ─► known secrets ─► name = value, user information, parameters ─► scheme and credential ─► shortened secrets ─► cut
//!            (redact_with)                (one pass)                                                (redact_with)
//! ```

use base64::{
    Engine as _,
    engine::general_purpose::{STANDARD, URL_SAFE},
};

mod rules;
mod shortened;

use rules::{Authority, Output, REDACTED, authority};
pub use rules::{MAX_CHARS, TRUNCATION_MARKER, describe_error, redact, redact_error, redact_whole};

/// A shorter text is too common to be removed wherever it stands.
const KNOWN_MIN: usize = 4;

/// As [`redact`], and removes each of `secrets` wherever it stands: as it is, percent-encoded, escaped as in JSON or HTML, or
/// in base64, also in the middle of a longer base64 text. Of a secret that is a URL the password is removed as well.
/// So is each word that shares eight consecutive bytes with a secret.
/// Secrets of fewer than four bytes are left to the rules of [`redact`]: removing them everywhere would destroy the text.
pub fn redact_with(text: &str, secrets: &[&str]) -> String {
    let mut values: Vec<String> = secrets.iter().flat_map(|secret| with_password(secret)).collect();
    values.retain(|value| value.len() >= KNOWN_MIN);
    values.sort_unstable_by(|a, b| b.len().cmp(&a.len()).then_with(|| a.cmp(b)));
    values.dedup();
    // The general rules come first, because a secret may contain a word by which they find another one, such as "password".
    let text = redact_whole(&known(text, &values));
    redact(&shortened::without_quotations(&text, &values))
}

fn known(text: &str, values: &[String]) -> String {
    let mut text = text.to_owned();
    for form in values.iter().flat_map(|value| base64_forms(value)) {
        if text.contains(&form) {
            text = text.replace(&form, REDACTED);
        }
    }
    for value in values {
        text = without(&text, value);
    }
    text
}

/// The secret; of a URL also its password, as written and decoded.
fn with_password(secret: &str) -> Vec<String> {
    let mut all = vec![secret.to_owned()];
    let bytes = secret.as_bytes();
    let start = secret.find("://").map(|colon| colon + 3);
    if let Some(start) = start
        && let Authority::UserInfo(end) = authority(bytes, start)
        && let Some((_, password)) = secret[start..end].split_once(':')
    {
        all.push(password.to_owned());
        all.extend(percent_encoding::percent_decode_str(password).decode_utf8().ok().map(Into::into));
    }
    all
}

/// The base64 of `value`, and what is sure to stand in the base64 of any text that contains it.
fn base64_forms(value: &str) -> Vec<String> {
    let mut forms = vec![STANDARD.encode(value), URL_SAFE.encode(value)];
    for shift in 0..3 {
        let mut padded = vec![0_u8; shift];
        padded.extend_from_slice(value.as_bytes());
        // Characters that share bits with what stands before or behind are not sure.
        let from = (shift * 8).div_ceil(6);
        let to = padded.len() * 8 / 6;
        for encoded in [STANDARD.encode(&padded), URL_SAFE.encode(&padded)] {
            forms.push(encoded[from..to].to_owned());
        }
    }
    forms.retain(|form| form.len() >= KNOWN_MIN);
    forms.sort_unstable_by(|a, b| b.len().cmp(&a.len()).then_with(|| a.cmp(b)));
    forms.dedup();
    forms
}

/// The text without `secret`, each character of which may stand plain, percent-encoded, or escaped.
fn without(text: &str, secret: &str) -> String {
    let bytes = text.as_bytes();
    let mut output = Output::new(text);
    let mut at = 0;
    while at < bytes.len() {
        match match_escaped(&bytes[at..], secret).or_else(|| match_encoded(&bytes[at..], secret.as_bytes())) {
            Some(length) => {
                output.replace(at, at + length, REDACTED);
                at += length;
            }
            None => at += 1,
        }
    }
    output.finish()
}

fn match_escaped(text: &[u8], secret: &str) -> Option<usize> {
    secret.chars().try_fold(0, |at, character| {
        let plain = || match_encoded(&text[at..], character.encode_utf8(&mut [0; 4]).as_bytes());
        Some(at + match_escape(&text[at..], character).or_else(plain)?)
    })
}

/// The length of an escape at the start of `text`, such as `\u0026`, `&#38;` or `&amp;`, if it means this character.
fn match_escape(text: &[u8], character: char) -> Option<usize> {
    if text.starts_with(b"\\u") {
        let escape = character
            .encode_utf16(&mut [0; 2])
            .iter()
            .map(|unit| format!("\\u{unit:04x}"))
            .collect::<Vec<_>>()
            .concat();
        return text.get(..escape.len())?.eq_ignore_ascii_case(escape.as_bytes()).then_some(escape.len());
    }
    let length = text.strip_prefix(b"&")?.iter().take(10).position(|byte| *byte == b';')?;
    let number = |digits, radix| char::from_u32(u32::from_str_radix(str::from_utf8(digits).ok()?, radix).ok()?);
    let meant = match &text[1..=length] {
        b"amp" => '&',
        b"lt" => '<',
        b"gt" => '>',
        b"quot" => '"',
        b"apos" => '\'',
        [b'#', b'x' | b'X', digits @ ..] => number(digits, 16)?,
        [b'#', digits @ ..] => number(digits, 10)?,
        _ => return None,
    };
    (meant == character).then_some(length + 2)
}

fn match_encoded(text: &[u8], secret: &[u8]) -> Option<usize> {
    let mut at = 0;
    for byte in secret {
        let rest = &text[at.min(text.len())..];
        at += match rest {
            [b'%', high, low, ..] if hex(*high, *low) == Some(*byte) => 3,
            [b'\\', b'n', ..] if *byte == b'\n' => 2,
            [b'\\', b'r', ..] if *byte == b'\r' => 2,
            [b'\\', b't', ..] if *byte == b'\t' => 2,
            [b'\\', escaped, ..] if escaped == byte && matches!(byte, b'\\' | b'"' | b'\'' | b'/') => 2,
            [plain, ..] if plain == byte || (*plain == b'+' && *byte == b' ') => 1,
            _ => return None,
        };
    }
    Some(at)
}

fn hex(high: u8, low: u8) -> Option<u8> {
    let high = char::from(high).to_digit(16)?;
    let low = char::from(low).to_digit(16)?;
    u8::try_from(high * 16 + low).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(serde::Deserialize)]
    #[serde(rename_all = "camelCase", deny_unknown_fields)]
    struct Corpus {
        #[serde(rename = "comment")]
        _comment: Vec<String>,
        max_length: usize,
        truncation_marker: String,
        cases: Vec<Case>,
    }

    #[derive(serde::Deserialize)]
    #[serde(rename_all = "camelCase", deny_unknown_fields)]
    struct Case {
        name: String,
        #[serde(default, rename = "comment")]
        _comment: String,
        input: String,
        expected: Option<String>,
        #[serde(default)]
        must_not_contain: Vec<String>,
        #[serde(default)]
        must_contain: Vec<String>,
    }

    fn corpus() -> Corpus {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../clients/redaction-corpus.json");
        serde_json::from_str(&std::fs::read_to_string(path).unwrap()).unwrap()
    }

    #[test]
    fn redaction_corpus() {
        let corpus = corpus();
        assert_eq!(corpus.max_length, MAX_CHARS);
        assert_eq!(corpus.truncation_marker, TRUNCATION_MARKER);
        assert!(corpus.cases.len() >= 45);
        let mut failures = Vec::new();
        for case in &corpus.cases {
            let input = &case.input;
            let output = redact(input);
            let fails = case.expected.as_ref().is_some_and(|expected| *expected != output)
                || case.must_not_contain.iter().any(|text| output.contains(text))
                || case.must_contain.iter().any(|text| !output.contains(text))
                || (case.expected.is_none() && case.must_not_contain.is_empty() && case.must_contain.is_empty())
                || output.chars().count() > MAX_CHARS;
            if fails {
                failures.push(format!(
                    "{}\n  input:    {:.300}\n  expected: {:?}\n  output:   {output:?}",
                    case.name, input, case.expected
                ));
            } else if redact(&output) != output {
                failures.push(format!(
                    "{}: not stable\n  once:  {output:?}\n  twice: {:?}",
                    case.name,
                    redact(&output)
                ));
            }
        }
        assert!(failures.is_empty(), "{} of {}\n{}", failures.len(), corpus.cases.len(), failures.join("\n"));
    }

    #[test]
    fn corpus_names_are_unique() {
        let mut names: Vec<String> = corpus().cases.into_iter().map(|case| case.name).collect();
        let count = names.len();
        names.sort();
        names.dedup();
        assert_eq!(names.len(), count);
    }

    /// A search that began again at each of these would not end within the patience of a test run.
    #[test]
    fn long_and_hostile_texts_take_linear_time() {
        for piece in [
            "x",
            "amqp://a:",
            "amqp://a:b@",
            "password='",
            "password=\"\\\\",
            "token=[",
            "token={",
            "secret:",
            "=",
            ":",
            " ",
            "\\",
            "@",
            "Basic ",
            "Digest a=",
            "https://h?token=",
            "password=\n",
            "a:/",
            "password \t",
            "🐘",
            "p'assword=\n\"",
        ] {
            let text = piece.repeat(200_000 / piece.len());
            let redacted = redact(&text);
            assert!(redacted.chars().count() <= MAX_CHARS, "{piece}");
        }
        let text = "a".repeat(200_000);
        assert_eq!(redact_with(&text, &["aaaaaaab"]).chars().count(), MAX_CHARS);
        assert_eq!(redact_with(&text, &["aaaaaaaaab"]), REDACTED);
    }

    #[test]
    fn a_shortened_secret_goes_and_the_words_around_it_stay() {
        let secrets = ["canary-7731-Zq7xT4mW9pLs", "https://hooks.example/T0AB12CD34EF", "my password is éééé"];
        for (text, expected) in [
            ("key canary-7731-Zq…pLs is unknown", "key [REDACTED] is unknown"),
            (r#"{"got":"***T4mW9pLs","code":7}"#, r#"{"got":"[REDACTED]","code":7}"#),
            ("<b>/T0AB12CD...</b> https://hooks.example/help", "<b>[REDACTED]</b> https://hooks.example/help"),
            ("(d is ééè)", "([REDACTED])"),
            ("a canary sings", "a canary sings"),
        ] {
            assert_eq!(redact_with(text, &secrets), expected);
        }
        assert!(!redact_with("password: another", &secrets).contains("another"));
    }

    #[test]
    fn known_secrets_go_in_every_form() {
        let secret = "canary-7731 +/\"\\é";
        let percent = percent_encoding::utf8_percent_encode(secret, percent_encoding::NON_ALPHANUMERIC).to_string();
        for text in [
            format!("host db: wrong {secret} for user"),
            format!("host db: wrong {percent} for user"),
            format!("host db: wrong {} for user", percent.to_lowercase()),
            format!("host db: wrong {} for user", secret.replace(' ', "+")),
            format!("host db: wrong {secret:?} for user"),
            format!("host db: wrong {} for user", serde_json::to_string(secret).unwrap()),
            format!("host db: wrong {} for user", STANDARD.encode(secret)),
            format!("host db: wrong {} for user", STANDARD.encode(format!("u:{secret}"))),
            format!("host db: wrong {} for user", STANDARD.encode(format!("us:{secret}!"))),
            format!("host db: wrong {} for user", URL_SAFE.encode(format!("usr:{secret}?"))),
        ] {
            let redacted = redact_with(&text, &[secret]);
            assert!(redacted.contains("host db: wrong "), "{redacted}");
            assert!(redacted.contains(" for user"), "{redacted}");
            assert!(redacted.contains(REDACTED), "{redacted}");
            assert!(!redacted.contains("7731") && !redacted.contains("Nzcz"), "{redacted}");
        }
    }

    #[test]
    fn known_secrets_go_with_the_escapes_of_json_and_html() {
        for text in [r"a\u002Bb\u0026\u00e9\ud83d\udc18'", "a&#x2B;b&amp;&#233;🐘&#039;", "a+b&é🐘&apos;"] {
            assert_eq!(redact_with(&format!("<{text}> &; &#x;"), &["a+b&é🐘'"]), "<[REDACTED]> &; &#x;");
        }
        assert_eq!(redact_with("a&amp;b a&amp;amp;b", &["a&amp;b"]), "[REDACTED] [REDACTED]");
    }

    #[test]
    fn the_password_of_a_secret_url_is_a_secret_too() {
        let url = "postgres://shop:p%40ss-canary@db/shop";
        for text in [
            "bad word p%40ss-canary here",
            "bad word p@ss-canary here",
            "cannot parse postgres://shop:p%40ss-canary@db/shop",
        ] {
            let redacted = redact_with(text, &[url]);
            assert!(!redacted.contains("canary"), "{redacted}");
        }
    }

    #[test]
    fn short_and_overlapping_secrets_do_no_harm() {
        assert_eq!(redact_with("a bad day", &["a", ""]), "a bad day");
        assert_eq!(redact_with("abcdefgh", &["abcd", "abcdefgh"]), REDACTED);
    }

    #[derive(Debug, thiserror::Error)]
    #[error("level {0}")]
    struct Level(u32, #[source] Option<Box<Level>>);

    #[test]
    fn an_error_is_written_with_its_causes() {
        let mut error = Level(9, None);
        for level in (0..9).rev() {
            error = Level(level, Some(Box::new(error)));
        }
        assert_eq!(
            describe_error(&error),
            "level 0 (Level); caused by: level 1 (Level); caused by: level 2 (Level); caused by: level 3 (Level); \
             caused by: level 4 (Level)"
        );
        let io = std::io::Error::other("cannot open amqp://u:canary@host");
        assert_eq!(redact_error(&io), "cannot open amqp://***@host (Custom)");
    }

    #[test]
    fn what_cannot_be_said_twice_is_said_once() {
        #[derive(Debug, thiserror::Error)]
        #[error("cannot connect: {0}")]
        struct Wrapped(#[source] Level);
        assert_eq!(describe_error(&Wrapped(Level(1, None))), "cannot connect: level 1 (Wrapped)");
    }

    proptest::proptest! {
        #[test]
        fn redacting_twice_changes_nothing(
            parts in proptest::collection::vec(
                "(password|x-token|note)( = |=|: |:)[a-zA-Z0-9\\[\"'\\\\,;]{0,12}|https?://[a-z]{1,4}(:[a-z@/0-9]{1,6})?@?[a-z]{1,5}(/[a-z@]{1,4})?|Bearer [a-z0-9=]{1,18}|Digest [a-z]=[a-z\",]{1,9}|[a-z ,;@]{1,10}",
                0..6,
            )
        ) {
            let once = redact(&parts.join(" "));
            proptest::prop_assert_eq!(redact(&once), once);
        }

        #[test]
        fn any_text_is_accepted(text: String, secret: String) {
            redact_with(&text, &[&secret]);
        }

        #[test]
        fn a_value_never_survives(
            front in "[a-z ]{0,10}",
            name in "(password|X-Api-Key|db_passwd|client-secret|accessToken)",
            separator in "( = |=|: |:|=> )",
            value in "[A-Z0-9!%/+]{6,20}",
        ) {
            let output = redact(&format!("{front} {name}{separator}{value}"));
            proptest::prop_assert!(!output.contains(&value), "{}", output);
        }
    }
}
