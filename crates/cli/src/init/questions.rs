//! The questions of `queuebox init`. They go to standard error, so that standard output has only the result.

use std::io::BufRead;

use anyhow::{Context as _, bail};
use clap::{ValueEnum, builder::PossibleValue};

/// Asks the user. Without a terminal, each question gets its default.
pub struct Questions<R> {
    terminal: Option<R>,
}

impl<R: BufRead> Questions<R> {
    pub fn new(terminal: Option<R>) -> Self {
        Self { terminal }
    }

    /// Lets the user choose among the values that fit, by number or by name. The first one is the default.
    pub fn choose<T: ValueEnum + Copy>(&mut self, question: &str, fits: impl Fn(T) -> bool) -> anyhow::Result<T> {
        let fitting = T::value_variants().iter().filter(|value| fits(**value));
        let offered: Vec<(T, PossibleValue)> =
            fitting.filter_map(|value| Some((*value, value.to_possible_value()?))).collect();
        let (default, _) = *offered.first().context("no value fits the options")?;
        if self.terminal.is_some() {
            eprintln!("{question}");
            for (number, (_, value)) in (1..).zip(&offered) {
                let help = value.get_help().map(ToString::to_string).unwrap_or_default();
                eprintln!("  {number}  {:19}{help}", value.get_name());
            }
        }
        let parse = |text: &str| {
            let mut numbered = (1_usize..).zip(&offered);
            let found = numbered.find(|(number, (_, value))| text.parse() == Ok(*number) || value.matches(text, true));
            found.map(|(_, (value, _))| *value).ok_or_else(|| format!("must be a number from 1 to {}", offered.len()))
        };
        Ok(self.ask("Your choice", "1", parse)?.unwrap_or(default))
    }

    /// Asks until the answer is valid. `None` stands for the default.
    pub fn ask<T>(
        &mut self,
        prompt: &str,
        default: &str,
        parse: impl Fn(&str) -> Result<T, String>,
    ) -> anyhow::Result<Option<T>> {
        let Some(terminal) = &mut self.terminal else { return Ok(None) };
        loop {
            eprint!("{prompt} [{default}]: ");
            let mut line = String::new();
            if terminal.read_line(&mut line).context("cannot read the answer")? == 0 {
                bail!("no answer, so nothing was written");
            }
            let text = line.trim();
            match (!text.is_empty()).then(|| parse(text)).transpose() {
                Ok(answer) => {
                    eprintln!();
                    return Ok(answer);
                }
                Err(problem) => eprintln!("invalid answer: {problem}"),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::init::choices::Database;

    fn choose(typed: Option<&str>) -> anyhow::Result<Database> {
        Questions::new(typed.map(str::as_bytes)).choose("Which?", |database| database != Database::Sqlite)
    }

    #[test]
    fn only_an_offered_value_is_taken() {
        for (typed, expected) in [
            (None, Database::Postgres),
            (Some("\n"), Database::Postgres),
            (Some(" 2 \r\n"), Database::Mysql),
            (Some("MariaDB\n"), Database::Mysql),
            (Some("sqlite\n0\n4\n3\n"), Database::Sqlserver),
        ] {
            assert_eq!(choose(typed).unwrap(), expected, "{typed:?}");
        }
        assert!(choose(Some("sqlite\n")).is_err());
    }
}
