//! JSON as bytes. A body is stored as it came, so nothing here builds a tree of values.
//!
//! A number is handed on as its digits. Of a repeated name in one object the last value counts, as for every common parser.

mod numbers;
pub mod raw;
mod scan;

pub use numbers::{compare_numbers, growth_of, has_long_number, has_number, is_double, survives_double};
pub use scan::{Limits, Scalar, Sink, Unusable, is_json, scan};
