//! Durations and sizes as users write them (contract 13.1).
//!
//! A duration is written as in Go (`1h30m`, `1.5s`), and may have days. A size is a quantity of Kubernetes (`1Mi`, `1.5G`), or
//! has `B`, `KiB`, `MiB`, `GiB` or `TiB`. No unit and a sign are errors. Parts of a millisecond or a byte are rounded up, so
//! that what the patterns take for more than zero is more than zero.

use std::{borrow::Cow, fmt, time::Duration};

pub use queuebox_core::age::short_age;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error as _};

/// Pattern of a duration in the CRDs.
pub const DURATION_PATTERN: &str = "^([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))+$";
/// Pattern of a duration above zero.
pub const POSITIVE_DURATION_PATTERN: &str = "^(0+([.]0+)?(ns|us|µs|ms|s|m|h|d))*(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(ns|us|µs|ms|s|m|h|d)([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))*$";
/// Pattern of a size in the CRDs.
pub const SIZE_PATTERN: &str = "^[0-9]+([.][0-9]+)?(B|[KMGT]iB?|[kMGT])$";
/// Pattern of a size above zero.
pub const POSITIVE_SIZE_PATTERN: &str = "^(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(B|[KMGT]iB?|[kMGT])$";

/// No duration is longer: a hundred years.
const DURATION_MAX: Duration = Duration::from_secs(36_500 * 86_400);

/// No size is larger: 1 EiB.
const SIZE_MAX: u64 = 1 << 60;

/// Units that are written, in milliseconds and bytes.
const DURATION_UNITS: [(&str, u64); 5] = [("ms", 1), ("s", 1_000), ("m", 60_000), ("h", 3_600_000), ("d", 86_400_000)];
const SIZE_UNITS: [(&str, u64); 4] = [("B", 1), ("KiB", 1 << 10), ("MiB", 1 << 20), ("GiB", 1 << 30)];
const NS_PER_MS: u64 = 1_000_000;

/// Why a duration or size is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ValueError {
    /// Not of the form.
    #[error("invalid duration {0:?}: use numbers with ms, s, m, h or d, such as \"30s\" or \"1h30m\"")]
    Duration(String),
    /// Above a hundred years.
    #[error("duration {0:?} must be at most 36500d")]
    TooLong(String),
    /// Not of the form.
    #[error("invalid size {0:?}: use a number with B, Ki, Mi or Gi, such as \"16Mi\" or \"16MiB\"")]
    Size(String),
}

fn nanoseconds_of(unit: &str) -> Option<u64> {
    match unit {
        "ns" => Some(1),
        "us" | "µs" => Some(1_000),
        _ => DURATION_UNITS.iter().find(|(name, _)| *name == unit).map(|(_, ms)| ms * NS_PER_MS),
    }
}

/// `KB` and `MB` are missing, because programs disagree whether they count by 1,000 or 1,024.
fn bytes_of(unit: &str) -> Option<u64> {
    Some(match unit {
        "B" => 1,
        "Ki" | "KiB" => 1 << 10,
        "Mi" | "MiB" => 1 << 20,
        "Gi" | "GiB" => 1 << 30,
        "Ti" | "TiB" => 1 << 40,
        "k" => 1_000,
        "M" => 1_000_000,
        "G" => 1_000_000_000,
        "T" => 1_000_000_000_000,
        _ => return None,
    })
}

/// The first number of `text` times its unit, rounded up, and the text after the unit.
fn measure(text: &str, factor_of: fn(&str) -> Option<u64>) -> Option<(u128, &str)> {
    let (number, rest) = text.split_at(text.find(|it: char| !it.is_ascii_digit() && it != '.')?);
    let (unit, rest) = rest.split_at(rest.find(|it: char| it.is_ascii_digit()).unwrap_or(rest.len()));
    let (whole, fraction) = number.split_once('.').unwrap_or((number, "0"));
    let factor = u128::from(factor_of(unit)?);
    let scale = 10_u128.checked_pow(u32::try_from(fraction.len()).ok()?)?;
    let part = fraction.parse::<u128>().ok()?.checked_mul(factor)?.div_ceil(scale);
    Some((whole.parse::<u128>().ok()?.checked_mul(factor)?.checked_add(part)?, rest))
}

/// Reads a duration such as `100ms`, `1.5s`, `1h30m`, `7d`.
///
/// # Errors
/// [`ValueError::Duration`], [`ValueError::TooLong`].
pub fn parse_duration(text: &str) -> Result<Duration, ValueError> {
    let (mut ns, mut rest) = (0_u128, text);
    loop {
        let (part, next) = measure(rest, nanoseconds_of).ok_or_else(|| ValueError::Duration(text.to_owned()))?;
        (ns, rest) = (ns.saturating_add(part), next);
        if rest.is_empty() {
            break;
        }
    }
    let duration = u64::try_from(ns.div_ceil(NS_PER_MS.into())).ok().map(Duration::from_millis);
    duration.filter(|it| *it <= DURATION_MAX).ok_or_else(|| ValueError::TooLong(text.to_owned()))
}

/// Writes a duration with the largest unit that keeps it whole. Parts below a millisecond are dropped.
pub fn format_duration(duration: Duration) -> String {
    let ms = u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    write_measure(ms, &DURATION_UNITS, "s")
}

/// Reads a size such as `2KiB`, `16Mi`, `1.5G`, in bytes.
///
/// # Errors
/// [`ValueError::Size`].
pub fn parse_size(text: &str) -> Result<u64, ValueError> {
    let bytes = measure(text, bytes_of).filter(|(_, rest)| rest.is_empty()).and_then(|(it, _)| u64::try_from(it).ok());
    bytes.filter(|bytes| *bytes <= SIZE_MAX).ok_or_else(|| ValueError::Size(text.to_owned()))
}

/// Writes a size with the largest unit that keeps it whole.
pub fn format_size(bytes: u64) -> String {
    write_measure(bytes, &SIZE_UNITS, "B")
}

fn write_measure(value: u64, units: &[(&str, u64)], unit_of_zero: &str) -> String {
    if value == 0 {
        return format!("0{unit_of_zero}");
    }
    let whole = units.iter().rev().find(|(_, factor)| value.is_multiple_of(*factor) && value / factor < 1_000_000_000);
    let (unit, factor) = whole.copied().unwrap_or(units[0]);
    format!("{}{unit}", value / factor)
}

/// A duration in a manifest: a string such as `30s`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct DurationText(pub Duration);

/// A size in a manifest, in bytes: a string such as `16MiB`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct SizeText(pub u64);

impl fmt::Display for DurationText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format_duration(self.0))
    }
}

impl fmt::Display for SizeText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format_size(self.0))
    }
}

impl Serialize for DurationText {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl Serialize for SizeText {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for DurationText {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        parse_duration(&Cow::<str>::deserialize(deserializer)?).map(Self).map_err(D::Error::custom)
    }
}

impl<'de> Deserialize<'de> for SizeText {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        parse_size(&Cow::<str>::deserialize(deserializer)?).map(Self).map_err(D::Error::custom)
    }
}

impl JsonSchema for DurationText {
    fn schema_name() -> Cow<'static, str> {
        "Duration".into()
    }

    fn inline_schema() -> bool {
        true
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({"type": "string", "pattern": DURATION_PATTERN, "maxLength": 32})
    }
}

impl JsonSchema for SizeText {
    fn schema_name() -> Cow<'static, str> {
        "Size".into()
    }

    fn inline_schema() -> bool {
        true
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({"type": "string", "pattern": SIZE_PATTERN, "maxLength": 32})
    }
}

/// One text or a list of texts, such as a JSONPath. The API server cannot type such a field, so its form is found by the
/// checks of QueueBox only.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct OneOrMany(pub serde_json::Value);

impl OneOrMany {
    /// The texts in order.
    ///
    /// # Errors
    /// A sentence that says what is expected.
    pub fn texts(&self) -> Result<Vec<&str>, &'static str> {
        const EXPECTED: &str = "expected a string or a list of strings";
        match &self.0 {
            serde_json::Value::String(text) => Ok(vec![text]),
            serde_json::Value::Array(items) if items.is_empty() => Err("must not be empty"),
            serde_json::Value::Array(items) if items.len() > 64 => Err("a list has at most 64 entries"),
            serde_json::Value::Array(items) => items.iter().map(|item| item.as_str().ok_or(EXPECTED)).collect(),
            _ => Err(EXPECTED),
        }
    }

    /// Whether it is `[]`.
    pub fn is_empty_list(&self) -> bool {
        self.0.as_array().is_some_and(Vec::is_empty)
    }
}

impl From<&str> for OneOrMany {
    fn from(text: &str) -> Self {
        Self(text.into())
    }
}

impl JsonSchema for OneOrMany {
    fn schema_name() -> Cow<'static, str> {
        "OneOrMany".into()
    }

    fn inline_schema() -> bool {
        true
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({"x-kubernetes-preserve-unknown-fields": true})
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_read_as_go_writes_them() {
        for (text, ms) in [
            ("0s", 0),
            ("100ms", 100),
            ("30s", 30_000),
            ("7d", 604_800_000),
            ("1h30m", 5_400_000),
            ("1h0m0s", 3_600_000),
            ("1.5s", 1_500),
            ("0.1h", 360_000),
            ("0.333h", 1_198_800),
            ("0.001d", 86_400),
            ("0.30000000000000004s", 301),
            ("1m0.05s", 60_050),
            ("2000us", 2),
            ("500µs", 1),
            ("1ns", 1),
        ] {
            assert_eq!(parse_duration(text), Ok(Duration::from_millis(ms)), "{text}");
        }
        for text in [
            "", "30", "s", "-1s", "+1s", "1 s", " 1s", "1S", "1sec", "1m30", "1w", "1.s", ".5s", "1.2.3s", "1,5s",
            "1h 30m",
        ] {
            assert_eq!(parse_duration(text), Err(ValueError::Duration(text.to_owned())), "{text}");
        }
        for text in ["36501d", "36500d1ms", "99999999999999999999d"] {
            assert_eq!(parse_duration(text), Err(ValueError::TooLong(text.into())));
        }
    }

    #[test]
    fn sizes_are_read_as_kubernetes_writes_them() {
        for (text, bytes) in [
            ("0B", 0),
            ("2KiB", 2048),
            ("16MiB", 16 << 20),
            ("1Mi", 1 << 20),
            ("512Ki", 512 << 10),
            ("1.5Gi", 3 << 29),
            ("16M", 16_000_000),
            ("0.5B", 1),
            ("999999999GiB", 999_999_999 << 30),
        ] {
            assert_eq!(parse_size(text), Ok(bytes), "{text}");
        }
        for text in ["", "16", "16MB", "16m", "-1B", "1 KiB", "1kib", "1Mi1Ki", "99999999Ti"] {
            assert_eq!(parse_size(text), Err(ValueError::Size(text.to_owned())), "{text}");
        }
    }

    proptest::proptest! {
        #[test]
        fn what_is_written_reads_the_same(ms in 0_u64..3_000_000_000_000, bytes in 0_u64..(1 << 55)) {
            let duration = Duration::from_millis(ms);
            proptest::prop_assert_eq!(parse_duration(&format_duration(duration)), Ok(duration));
            proptest::prop_assert_eq!(parse_size(&format_size(bytes)), Ok(bytes));
        }
    }
}
