//! Generates JSON numbers that a double may or may not hold, and compares them without one.

use rand::{RngExt, SeedableRng, rngs::StdRng};

/// Integers, decimals and numbers with an exponent, of 1 to 40 digits. Most are close to the limit of a double.
pub fn generate(seed: u64, count: usize) -> Vec<String> {
    let mut rng = StdRng::seed_from_u64(seed);
    let number = |_| {
        let length = if rng.random_bool(0.6) { rng.random_range(15..=21) } else { rng.random_range(1..=40) };
        let mut text = rng.random_range(1..=9).to_string();
        let is_round = rng.random_bool(0.1);
        text.extend((1..length).map(|_| if is_round { '0' } else { char::from(rng.random_range(b'0'..=b'9')) }));
        match rng.random_range(0..5) {
            0 | 1 if length > 1 => text.insert(rng.random_range(1..length), '.'),
            2 => text.insert_str(0, "0.00"),
            _ => {}
        }
        if rng.random_bool(0.15) {
            text += &format!("e{}", rng.random_range(-40..40));
        }
        if rng.random_bool(0.3) { format!("-{text}") } else { text }
    };
    (0..count).map(number).collect()
}

/// Whether two JSON numbers other than zero have the same value, however they are written.
pub fn same_number(one: &str, other: &str) -> bool {
    /// The sign, the significant digits, and the place of the first one.
    fn parts(number: &str) -> Option<(bool, String, i64)> {
        let (mantissa, exponent) = number.split_once(['e', 'E']).unwrap_or((number, "0"));
        let unsigned = mantissa.trim_start_matches('-');
        let digits = unsigned.replace('.', "");
        let first = digits.find(|digit| digit != '0')?;
        let place =
            unsigned.find('.').unwrap_or(unsigned.len()) as i64 - first as i64 + exponent.parse::<i64>().ok()?;
        Some((mantissa.starts_with('-'), digits.trim_matches('0').to_owned(), place))
    }
    parts(one).is_some() && parts(one) == parts(other)
}
