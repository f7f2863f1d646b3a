//! The program `queuebox`. `queuebox help` lists its commands.
//!
//! Exit codes of every command: 0 success, 1 failure, 2 wrong arguments (contract 2.5.8). For `diff`, 1 means differences.

#[macro_use]
extern crate queuebox;

#[cfg(feature = "brokers")]
mod bench;
mod caller;
mod check;
mod completions;
mod dead_letters;
mod diff;
mod doctor;
mod erase;
mod generate;
mod help;
mod init;
mod lab;
mod migrate;
mod operator;
mod pause;
mod sample;
mod send;
mod status;
mod store;
mod tail;
mod takeover;
mod trigger;
mod wait;

use std::process::ExitCode;

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use queuebox::{advice, demo, listen, log, manifests, output, process, receiver, serve, signals};

/// A message needs a few dozen small allocations on several threads. With the allocator of the C library they take
/// about a fifth of the relay's own processor time (`design/performance.md`).
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Transactional outbox and inbox for SQL databases.
#[derive(Debug, Parser)]
#[command(name = "queuebox", version, max_term_width = 120)]
struct Arguments {
    #[command(subcommand)]
    command: Command,

    #[command(flatten)]
    log: log::LogOptions,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Write the manifests for a job, and print the commands that deliver a first message.
    ///
    /// On a terminal, it asks for what the options leave open. It overwrites no file and writes no password.
    Init(init::Options),
    /// Print the requests that arrive at a port of this machine. It can fail on purpose.
    Listen(receiver::Options),
    /// Run a Relay: deliver messages and receive webhooks. SIGHUP reloads its manifests.
    Run(manifests::RunOptions),
    /// Run the Kubernetes operator.
    Operator(operator::Options),
    /// Check manifests without running them, and list all problems.
    Check(check::Options),
    /// Show what a change of the manifests would do to recent messages. Sends and writes nothing.
    ///
    /// Exits with 0 for no difference, 1 for differences, and 2 for an error.
    Diff(diff::Options),
    /// Create or update the tables of QueueBox.
    Migrate(migrate::Options),
    /// Print the SQL that lets QueueBox deliver from an outbox table that you already have.
    Takeover(takeover::Options),
    /// Print the SQL that publishes the inserts, updates and deletes of one of your tables.
    Trigger(trigger::Options),
    /// Insert a test message into the outbox, or send a signed test webhook to a Source.
    Send(send::Options),
    /// List, show, replay or discard messages that could not be delivered.
    #[command(subcommand, visible_alias = "dlq")]
    DeadLetters(dead_letters::DeadLetters),
    /// Pause a destination of running workers. Its messages wait and use no attempts.
    Pause(pause::Options),
    /// Resume a paused destination.
    Resume(pause::Options),
    /// Stop waiting messages. They become dead letters, which you can replay.
    Cancel(dead_letters::cancel::Options),
    /// Wait until all messages that were committed before are delivered. Fails on a dead letter.
    Wait(wait::Options),
    /// Erase the payloads, headers and errors of one key from both tables. Cancels its waiting messages.
    Erase(erase::Options),
    /// Show the state of a running worker: backlog, sources, destinations, database.
    Status(status::Options),
    /// Explain what is blocking messages, root cause first.
    Explain(status::explain::Options),
    /// Follow deliveries as they happen.
    Tail(tail::Options),
    /// Send a request to a URL, such as /readyz of a worker. Succeeds if the response is 2xx.
    Probe(status::Probe),
    /// Check the database and the brokers of a Relay, with a fix for each problem.
    Doctor(doctor::Options),
    /// Convert a configuration file of the original QueueBox (queuebox.yml) to manifests.
    Convert(manifests::ConvertOptions),
    /// Demonstrations of problems that QueueBox solves.
    #[command(subcommand)]
    Lab(lab::Lab),
    /// Watch QueueBox survive a crash: a demonstration with SQLite and a small receiver.
    Demo(demo::Options),
    /// Measure the speed of QueueBox on this machine. The image and the programs of a release start no servers, so name yours.
    #[cfg(feature = "brokers")]
    Bench(bench::Options),
    /// Print generated files, such as the CRDs or the table of endpoints.
    #[command(subcommand)]
    Generate(generate::Generate),
    /// Print the script with which your shell completes commands and options.
    Completions(completions::Options),
}

fn main() -> ExitCode {
    process::main(run())
}

fn program() -> clap::Command {
    help::arrange(Arguments::command())
}

async fn run() -> anyhow::Result<()> {
    // clap chooses the exit code: 0 for --help, 2 for wrong arguments.
    let arguments = program()
        .try_get_matches()
        .and_then(|matches| Arguments::from_arg_matches(&matches))
        .unwrap_or_else(|error| exit_with_usage_error(error));
    start_log(&arguments);
    match arguments.command {
        Command::Init(options) => init::run(&options),
        Command::Listen(options) => receiver::run(&options).await,
        Command::Run(options) => serve::run(&options).await,
        Command::Operator(options) => operator::run(options).await,
        Command::Check(options) => check::run(&options).await,
        Command::Diff(options) => diff::run(&options).await,
        Command::Migrate(options) => migrate::run(&options).await,
        Command::Takeover(options) => takeover::run(&options).await,
        Command::Trigger(options) => trigger::run(&options).await,
        Command::DeadLetters(command) => dead_letters::run(&command).await,
        Command::Send(options) => send::run(&options).await,
        Command::Pause(options) => pause::run(&options, true).await,
        Command::Resume(options) => pause::run(&options, false).await,
        Command::Cancel(options) => dead_letters::cancel::run(&options).await,
        Command::Wait(options) => wait::run(&options).await,
        Command::Erase(options) => erase::run(&options).await,
        Command::Status(options) => status::status(&options).await,
        Command::Explain(options) => Box::pin(status::explain::run(&options)).await,
        Command::Tail(options) => tail::run(&options).await,
        Command::Probe(options) => status::probe(&options).await,
        Command::Doctor(options) => doctor::run(&options).await,
        Command::Convert(options) => manifests::convert(&options),
        Command::Lab(lab) => lab::run(lab).await,
        Command::Demo(options) => demo::run(&options).await,
        #[cfg(feature = "brokers")]
        Command::Bench(options) => bench::run(options).await,
        Command::Generate(what) => generate::run(what, &mut program()),
        Command::Completions(options) => {
            completions::run(&options, &mut program());
            Ok(())
        }
    }
}

/// Prints an error about the arguments, and exits.
fn exit_with_usage_error(error: clap::Error) -> ! {
    use clap::error::{ContextKind, ContextValue, ErrorKind};
    let unknown = match error.get(ContextKind::InvalidArg) {
        Some(ContextValue::String(word)) if error.kind() == ErrorKind::UnknownArgument => Some(word.as_str()),
        _ => None,
    };
    if let Some(path) = unknown.filter(|word| is_manifest(word)) {
        eprintln!("error: unexpected argument {path}; use -f {path}");
        std::process::exit(2);
    }
    error.exit()
}

fn is_manifest(word: &str) -> bool {
    !word.starts_with('-')
        && ([".yaml", ".yml", ".json"].iter().any(|end| word.ends_with(end)) || std::path::Path::new(word).exists())
}

fn start_log(arguments: &Arguments) {
    let usual = match arguments.command {
        Command::Run(_) | Command::Operator(_) => "info",
        Command::Doctor(_) => "error",
        Command::Erase(_) => "error,queuebox_catalog::store=warn,queuebox_admin::erase=info",
        // A command must say what is odd about the database URL. `doctor` makes a finding of it.
        _ => "error,queuebox_catalog::store=warn",
    };
    log::start(&arguments.log, usual);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn advice_knows_every_command_that_acts_on_a_relay() {
        fn takes_manifests(command: &clap::Command) -> bool {
            command.get_arguments().any(|it| it.get_id() == "files") || command.get_subcommands().any(takes_manifests)
        }
        let program = program();
        let mut names =
            Vec::from_iter(program.get_subcommands().filter(|it| takes_manifests(it)).map(|it| it.get_name()));
        // These read manifests, but advice names them with files of their own.
        names.retain(|name| !["check", "diff", "generate"].contains(name));
        names.sort_unstable();
        assert_eq!(names, advice::COMMANDS);
    }

    #[test]
    fn a_lone_path_is_taken_for_a_manifest() {
        assert!(is_manifest("shop.yaml") && is_manifest("src") && !is_manifest("--bogus") && !is_manifest("bogus"));
    }
}
