//! Ages as `kubectl` shows them.

/// Writes a number of seconds in the largest unit of which it has two: `0s`, `45s`, `12m`, `3h`, `2d`.
pub fn short_age(seconds: i64) -> String {
    let units = [(86_400, "d"), (3_600, "h"), (60, "m")];
    let (length, unit) = units.into_iter().find(|(length, _)| seconds >= 2 * length).unwrap_or((1, "s"));
    format!("{}{unit}", seconds.max(0) / length)
}
