//! The start and the end of the process.

use std::{process::ExitCode, time::Duration};

use crate::{advice, container, log, manifests, output};

/// How long the end of the process waits for running threads.
const THREADS_MAX: Duration = Duration::from_secs(1);

/// Sets the process up, runs a command, and prints its error.
pub fn main(command: impl Future<Output = anyhow::Result<()>>) -> ExitCode {
    if let Err(error) = queuebox_catalog::restart_without_hostaddr() {
        eprintln!("queuebox: cannot ignore the environment variable PGHOSTADDR; unset it: {error}");
        return ExitCode::FAILURE;
    }
    // With huge pages the allocator takes memory 2 MiB at a time, and a worker needs several times what it holds.
    #[cfg(target_os = "linux")]
    let _ = rustix::thread::disable_transparent_huge_pages(true);
    allow_all_open_files();
    // Several crates use TLS. Without a default provider the first handshake would panic.
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
    match tokio::runtime::Runtime::new() {
        Ok(runtime) => exit_code(run_to_the_end(runtime, supervised(Box::pin(command)))),
        Err(error) => {
            eprintln!("queuebox: cannot start threads: {error}");
            ExitCode::FAILURE
        }
    }
}

/// Raises the soft limit of open files to the hard one. The usual 1,024 are for programs that call `select`.
fn allow_all_open_files() {
    use rustix::process::{Resource, getrlimit, setrlimit};
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = limit.maximum;
    // If the system refuses, idle connections stay within the old limit.
    let _ = setrlimit(Resource::Nofile, limit);
}

/// Ends the command like a crash when one of its tasks has failed. Other workers then recover its lanes.
async fn supervised(command: impl Future<Output = anyhow::Result<()>>) -> anyhow::Result<()> {
    tokio::select! {
        biased;
        failure = queuebox_supervisor::failure() => anyhow::bail!("{failure}; please report this bug with the log"),
        outcome = command => outcome,
    }
}

/// Dropping a runtime waits for its threads, and a JSONata expression may keep one busy forever.
fn run_to_the_end<T>(runtime: tokio::runtime::Runtime, command: impl Future<Output = T>) -> T {
    let result = runtime.block_on(command);
    runtime.shutdown_timeout(THREADS_MAX);
    result
}

fn exit_code(outcome: anyhow::Result<()>) -> ExitCode {
    match outcome {
        Ok(()) => {
            log::finish("");
            ExitCode::SUCCESS
        }
        Err(error) => {
            let text = without_secrets(&container::with_hint(&for_terminal(&error)));
            log::finish(&format!("queuebox: {}\n", output::printable(&advice::in_text(&text))));
            ExitCode::from(if error.is::<manifests::WrongUsage>() { 2 } else { 1 })
        }
    }
}

/// The [`chain`] with the whole text of a fault, because users of commands may read the tables. A worker passes on only
/// the summaries of its faults.
fn for_terminal(error: &anyhow::Error) -> String {
    let text = chain(error);
    match error.chain().find_map(|cause| cause.downcast_ref::<queuebox_core::Fault>()) {
        Some(fault) => text.replacen(&fault.detail, fault.whole(), 1),
        None => text,
    }
}

/// An error and its causes, without causes that only repeat it.
pub(crate) fn chain(error: &anyhow::Error) -> String {
    error.chain().map(ToString::to_string).fold(String::new(), |said, cause| match cause.trim() {
        "" => said,
        cause if said.contains(cause) => said,
        cause if said.is_empty() => cause.to_owned(),
        cause => format!("{said}: {cause}"),
    })
}

/// The column `token` in the `CREATE TABLE` that an error asks users to run, on MySQL and on SQL Server.
const TOKEN_COLUMNS: [&str; 2] = [", token CHAR(36) ", ", token UNIQUEIDENTIFIER "];

/// Redacts an error. Redaction takes the word after `token` for a credential, so the two [`TOKEN_COLUMNS`] pass it as one
/// word. Everything around them is redacted as usual.
pub(crate) fn without_secrets(error: &str) -> String {
    let joined = |column: &str| column.replace("token ", "token_");
    let text = TOKEN_COLUMNS.iter().fold(error.to_owned(), |text, column| text.replace(column, &joined(column)));
    let text = queuebox_core::redact::redact_whole(&text);
    TOKEN_COLUMNS.iter().fold(text, |text, column| text.replace(&joined(column), column))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_task_that_ends_unexpectedly_ends_the_command() {
        queuebox_supervisor::spawn("dispatcher", || false, async {});
        let error = supervised(std::future::pending()).await.unwrap_err();
        assert!(error.to_string().starts_with("the task \"dispatcher\" ended unexpectedly"), "{error}");
    }

    #[test]
    fn busy_thread_does_not_keep_the_process() {
        let (release, released) = std::sync::mpsc::channel::<()>();
        let result = run_to_the_end(tokio::runtime::Runtime::new().unwrap(), async {
            tokio::task::spawn_blocking(move || released.recv());
            7
        });
        assert_eq!(result, 7);
        drop(release);
    }

    #[test]
    fn causes_that_repeat_their_error_are_not_said_again() {
        let error = anyhow::anyhow!("Connection refused (os error 111)")
            .context("cannot connect: Connection refused (os error 111)")
            .context("no answer");
        assert_eq!(chain(&error), "no answer: cannot connect: Connection refused (os error 111)");
    }

    #[test]
    fn the_type_of_the_column_token_is_no_secret() {
        for kind in ["CHAR(36) CHARACTER SET ascii", "UNIQUEIDENTIFIER"] {
            let statement = format!("CREATE TABLE queuebox_worker (worker TEXT, token {kind} NOT NULL);");
            assert_eq!(without_secrets(&statement), statement);
            for secret in [
                format!("token canary-7731\n{statement}\nmysql://u:canary-7731@db/shop"),
                format!("password='a, token {kind} canary-7731'"),
                format!("a, token {}canary-7731 b", kind.split(' ').next().unwrap()),
            ] {
                assert!(!without_secrets(&secret).contains("canary"), "{secret}");
            }
        }
    }
}
