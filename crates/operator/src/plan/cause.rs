//! Why workers do not work, in one line. Users read it first in `kubectl get relay`.

use queuebox_api::{
    Problem, Reference,
    checked::{DatabaseLogin, DatabaseServer, Relay},
    status::WorkerStatus,
};
use serde_json::Value;

/// The reason of a condition with its message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cause {
    /// One word.
    pub reason: &'static str,
    /// One sentence.
    pub message: String,
}

impl Cause {
    /// Both.
    pub fn new(reason: &'static str, message: impl Into<String>) -> Self {
        Self { reason, message: message.into() }
    }
}

/// Why workers keep their configuration: the problems of the objects that they run.
pub fn of_kept_workers(problems: &[Problem]) -> Option<Cause> {
    let described: Vec<String> =
        problems.iter().map(|problem| format!("{} {}: {}", problem.kind, problem.name, describe(problem))).collect();
    let message = format!("{}; the workers keep their configuration until this is fixed", described.join("; "));
    Some(Cause::new(problems.first()?.reason.as_str(), message))
}

/// A problem with its field and its hint.
pub fn describe(problem: &Problem) -> String {
    let hint = problem.hint.as_ref().map(|hint| format!(" ({hint})")).unwrap_or_default();
    if problem.path.is_empty() {
        format!("{}{hint}", problem.message)
    } else {
        format!("{} - {}{hint}", problem.path, problem.message)
    }
}

/// What a worker reports about its database. If the login is refused, this names the Secret to check.
pub fn of_status(status: &WorkerStatus, relay: Option<&Relay>) -> Option<String> {
    let said = status.database.failing.as_deref()?;
    Some(refused_login(relay).filter(|_| status.database.login_refused).unwrap_or_else(|| said.to_owned()))
}

/// The same for the last log line of a worker that has ended, which has no status any more.
pub fn of_database(said: &str, relay: Option<&Relay>) -> String {
    refused_login(relay).filter(|_| mentions_refused_login(said)).unwrap_or_else(|| said.to_owned())
}

/// Whether the last log line of a worker is about its login. The second string is the worker's own advice, which is the
/// same in every language of the server.
pub fn mentions_refused_login(said: &str) -> bool {
    ["password authentication failed", ".username or passwordFrom"].iter().any(|text| said.contains(text))
}

fn refused_login(relay: Option<&Relay>) -> Option<String> {
    let database = &relay?.database.server;
    let (DatabaseServer::Postgres(server) | DatabaseServer::Mysql(server) | DatabaseServer::SqlServer(server)) =
        database
    else {
        return None;
    };
    let kind = database.kind();
    Some(match &server.login {
        DatabaseLogin::Parts { username, password: Some(password), .. } => {
            format!("database refuses user {}: check {}", readable(&username.to_string()), place(password))
        }
        DatabaseLogin::Parts { .. } if server.has_google_login() => {
            "database refuses the token; check that the IAM user exists and has roles/cloudsql.instanceUser".to_owned()
        }
        DatabaseLogin::Parts { .. } if server.token_source.is_some() => {
            format!("database refuses the token; check spec.database.{kind}.oauth2.scope, and that its user exists")
        }
        DatabaseLogin::Parts { username, .. } => {
            format!("database refuses user {username}: set spec.database.{kind}.passwordFrom")
        }
        DatabaseLogin::AwsIam { username, .. } => {
            format!(
                "database refuses user {}: check that the IAM policy allows rds-db:connect",
                readable(&username.to_string())
            )
        }
        DatabaseLogin::Url(url) => format!("database refuses the login: check {}", place(url)),
    })
}

/// A reference in the form `Secret shop-db/password`.
fn place(reference: &Reference) -> String {
    readable(&reference.to_string())
}

/// The same for a reference that a worker named.
pub fn readable(reference: &str) -> String {
    reference.replace("secretKeyRef ", "Secret ").replace("configMapKeyRef ", "ConfigMap ")
}

/// The last message of a worker, from the end of its log. The kubelet keeps it as the termination message.
pub fn last_words(log: &str) -> String {
    let line = log.lines().rev().map(str::trim).find(|line| !line.is_empty()).unwrap_or_default();
    let event: Option<Value> = serde_json::from_str(line).ok();
    let message = event.as_ref().and_then(|it| it.pointer("/fields/message").or_else(|| it.get("message")));
    message.and_then(Value::as_str).unwrap_or(line).trim_start_matches("queuebox: ").to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_line_of_a_log_is_what_was_said_last() {
        let log = "{\"level\":\"INFO\",\"fields\":{\"message\":\"one\"}}\nqueuebox: PostgreSQL at db:5432/shop: no\n\n";
        assert_eq!(last_words(log), "PostgreSQL at db:5432/shop: no");
        assert_eq!(last_words("{\"level\":\"INFO\",\"fields\":{\"message\":\"one\"}}"), "one");
        assert_eq!(last_words(""), "");
    }
}
