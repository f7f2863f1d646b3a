//! Numbers of JSON, as their digits.

use super::scan::{Limits, Scalar, Sink, Unusable, growth, scan};

/// This many digits tell all doubles apart.
const DOUBLE_DIGITS_MAX: usize = 17;

/// True when `digits`, the text of a JSON number, is the same number after a trip through a double: the shortest text of the
/// double has the same value. `1.10` survives, `0.12345678901234567890123` and `12345678901234567890` do not.
pub fn survives_double(digits: &str) -> bool {
    let bytes = digits.as_bytes();
    // Every decimal of up to 15 digits survives; the exponent is the only thing that could take it out of range.
    if bytes.len() <= 15 && !bytes.iter().any(|byte| matches!(byte, b'e' | b'E')) {
        return true;
    }
    match digits.parse::<f64>() {
        Ok(double) if double.is_finite() => Decimal::of(digits) == Decimal::of(&format!("{double:e}")),
        _ => false,
    }
}

/// Whether `digits`, the text of a JSON number, is the text of a double. That is its shortest text, or a fraction of up to 17
/// digits to which the double rounds: C and PHP print 19.9 as `19.899999999999999`.
pub fn is_double(digits: &str) -> bool {
    if survives_double(digits) {
        return true;
    }
    let written = Decimal::of(digits);
    let count = written.digits.len();
    let rounds_to_it = |double: f64| double.is_finite() && Decimal::of(&format!("{double:.*e}", count - 1)) == written;
    digits.contains('.') && (1..=DOUBLE_DIGITS_MAX).contains(&count) && digits.parse().is_ok_and(rounds_to_it)
}

/// Whether a JSON text has a number whose digits pass this test.
///
/// # Errors
/// As [`scan`].
pub fn has_number(text: &[u8], test: fn(&str) -> bool) -> Result<bool, Unusable> {
    struct Search {
        test: fn(&str) -> bool,
        is_found: bool,
    }
    impl Sink for Search {
        fn scalar(&mut self, value: Scalar<'_>) {
            self.is_found |= matches!(value, Scalar::Number(digits) if (self.test)(digits));
        }
    }
    let mut search = Search { test, is_found: false };
    scan(text, Limits::default(), &mut search).map(|()| search.is_found)
}

/// Whether a JSON text has a number that a double would change.
pub fn has_long_number(text: &[u8]) -> bool {
    has_number(text, |digits| !survives_double(digits)) == Ok(true)
}

/// About how many bytes longer a JSON text is without its exponents.
pub fn growth_of(text: &[u8]) -> usize {
    struct Sum(usize);
    impl Sink for Sum {
        fn scalar(&mut self, value: Scalar<'_>) {
            if let Scalar::Number(digits) = value {
                self.0 += growth(digits);
            }
        }
    }
    let mut sum = Sum(0);
    scan(text, Limits::default(), &mut sum).map_or(0, |()| sum.0)
}

/// Compares the values of two JSON numbers exactly.
pub fn compare_numbers(left: &str, right: &str) -> std::cmp::Ordering {
    let (left, right) = (Decimal::of(left), Decimal::of(right));
    match (left.negative, right.negative) {
        (false, false) => left.magnitude().cmp(&right.magnitude()),
        (true, true) => right.magnitude().cmp(&left.magnitude()),
        _ => right.negative.cmp(&left.negative),
    }
}

/// A decimal number without its leading and trailing zeros: `digits × 10^exponent`.
#[derive(PartialEq, Eq)]
struct Decimal {
    negative: bool,
    digits: Vec<u8>,
    exponent: i64,
}

impl Decimal {
    /// The place of the first digit, which zero lacks, and the digits.
    fn magnitude(&self) -> (Option<i64>, &[u8]) {
        let count = i64::try_from(self.digits.len()).ok().filter(|count| *count > 0);
        (count.map(|count| self.exponent.saturating_add(count)), &self.digits)
    }

    fn of(text: &str) -> Self {
        let (mantissa, exponent) = match text.find(['e', 'E']) {
            Some(at) => (&text[..at], text[at + 1..].parse::<i64>().unwrap_or(i64::from(i32::MAX))),
            None => (text, 0),
        };
        let negative = mantissa.starts_with('-');
        let mantissa = mantissa.trim_start_matches('-');
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let mut digits: Vec<u8> = whole.bytes().chain(fraction.bytes()).skip_while(|digit| *digit == b'0').collect();
        let mut exponent = exponent.saturating_sub(i64::try_from(fraction.len()).unwrap_or(i64::MAX));
        while digits.last() == Some(&b'0') {
            digits.pop();
            exponent += 1;
        }
        if digits.is_empty() {
            return Self { negative: false, digits, exponent: 0 };
        }
        Self { negative, digits, exponent }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn doubles_keep_what_they_can() {
        for digits in
            ["0", "-0", "0.0", "1.10", "100", "1e3", "-12.5", "9007199254740992", "1790000000000", "1e22", "5e-324"]
        {
            assert!(survives_double(digits), "{digits}");
        }
        for digits in [
            "12345678901234567890",
            "18446744073709551615",
            "-9223372036854775808",
            "9007199254740993",
            "0.12345678901234567890123",
            "1e400",
            "-1e400",
            "1e-400",
            "1e99999999999999999999",
        ] {
            assert!(!survives_double(digits), "{digits}");
        }
    }

    #[test]
    fn a_fraction_of_up_to_17_digits_is_the_double_that_rounds_to_it() {
        for digits in ["19.899999999999999", "-0.10000000000000001", "9.9999999999999992e+22", "4.9E-324", "19.9", "7"]
        {
            assert!(is_double(digits), "{digits}");
        }
        for digits in
            ["19.899999999999998", "19.8999999999999986", "12345678901234.567", "72057594037927936", "1.0e999"]
        {
            assert!(!is_double(digits), "{digits}");
        }
    }

    proptest! {
        #[test]
        fn a_double_with_17_digits_is_a_double(double in proptest::num::f64::NORMAL | proptest::num::f64::SUBNORMAL) {
            let digits = format!("{double:.16e}");
            prop_assert!(is_double(&digits));
        }

        #[test]
        fn numbers_compare_as_their_doubles_do(left in -1e6..1e6_f64, right in -1e6..1e6_f64, scale in -9..9) {
            for right in [right * 10_f64.powi(scale), left, 0.0] {
                prop_assert_eq!(Some(compare_numbers(&left.to_string(), &format!("{right:e}"))), left.partial_cmp(&right));
            }
        }

        #[test]
        fn a_double_survives_itself(double in proptest::num::f64::NORMAL | proptest::num::f64::ZERO) {
            let (scientific, plain) = (format!("{double:e}"), double.to_string());
            prop_assert!(survives_double(&scientific));
            prop_assert!(survives_double(&plain));
        }
    }
}
