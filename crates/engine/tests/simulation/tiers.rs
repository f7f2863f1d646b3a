//! Divides the seeds of a test among the commands that run tests, so that no world runs twice.

use std::ops::Range;

/// The number of worlds of all kinds in all tiers together, unless `QUEUEBOX_WORLDS` asks for more.
const WORLDS: u64 = 2_100;

/// The name of a module in the path of a test selects its tier.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Tier {
    /// The first seeds, in all tests outside of the next two modules. `.ci/run` runs them.
    Quick,
    /// `./dev test engine` also runs those in a module `thorough`.
    Thorough,
    /// `.ci/full worlds` also runs those in a module `full`.
    Full,
}

impl Tier {
    /// This tier's part of a test that has `count` seeds by default.
    pub fn seeds(self, count: u64) -> Range<u64> {
        let (quick, thorough) = (count.div_ceil(25), count.div_ceil(5));
        let part = match self {
            Self::Quick => 0..quick,
            Self::Thorough => quick..thorough,
            Self::Full => thorough..(count * setting("QUEUEBOX_WORLDS").unwrap_or(0).max(WORLDS)).div_ceil(WORLDS),
        };
        first_seed() + part.start..first_seed() + part.end
    }
}

pub fn first_seed() -> u64 {
    setting("QUEUEBOX_FIRST_SEED").unwrap_or(0)
}

/// The number in an environment variable.
pub fn setting(name: &str) -> Option<u64> {
    std::env::var(name).ok().map(|value| value.parse().unwrap_or_else(|_| panic!("{name} must be a number")))
}

/// Makes tests of functions that take a [`Tier`]: one in each tier, or only in the first two.
macro_rules! in_tiers {
    (all: $($test:ident),+ $(,)?) => {
        in_tiers!(without_full: $($test),+);
        in_tiers!(mod full, Full: $($test),+);
    };
    (without_full: $($test:ident),+ $(,)?) => {
        in_tiers!(mod quick, Quick: $($test),+);
        in_tiers!(mod thorough, Thorough: $($test),+);
    };
    (mod $module:ident, $tier:ident: $($test:ident),+) => {
        mod $module {
            $(#[test]
            fn $test() {
                super::$test($crate::tiers::Tier::$tier);
            })+
        }
    };
}
pub(crate) use in_tiers;
