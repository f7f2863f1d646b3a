//! The program of `./dev run`. It has the two commands of `queuebox` that the demo needs.

use std::process::ExitCode;

use clap::{Parser, Subcommand};
use queuebox::{demo, log, manifests::RunOptions, process, serve};

/// The demo of QueueBox. `./dev build` makes the whole program.
#[derive(Debug, Parser)]
#[command(name = "queuebox-demo", max_term_width = 120)]
struct Arguments {
    #[command(subcommand)]
    command: Command,

    #[command(flatten)]
    log: log::LogOptions,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Watch QueueBox survive a crash: a demonstration with SQLite and a small receiver.
    Demo(demo::Options),
    /// Run the worker that the demo starts and kills.
    Run(Box<RunOptions>),
}

fn main() -> ExitCode {
    process::main(async {
        let arguments = Arguments::parse();
        match arguments.command {
            Command::Demo(options) => {
                log::start(&arguments.log, "error");
                demo::run(&options).await
            }
            Command::Run(options) => {
                log::start(&arguments.log, "info");
                serve::run(&options).await
            }
        }
    })
}
