//! `queuebox completions`.

use clap::{Args, Command, ValueEnum};

/// `queuebox completions`.
#[derive(Debug, Args)]
pub struct Options {
    /// Your shell.
    #[arg(value_enum)]
    shell: Shell,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Shell {
    Bash,
    Zsh,
    Fish,
}

/// Prints the script.
pub fn run(options: &Options, program: &mut Command) {
    let shell = match options.shell {
        Shell::Bash => clap_complete::Shell::Bash,
        Shell::Zsh => clap_complete::Shell::Zsh,
        Shell::Fish => clap_complete::Shell::Fish,
    };
    // The generator would panic if the reader of standard output had gone.
    let mut script = Vec::new();
    clap_complete::generate(shell, program, "queuebox", &mut script);
    out!("{}", String::from_utf8_lossy(&script));
}
