//! The tutorials are run as they are written.
//!
//! - A block `console NAME` shows the terminal with that name: commands after `$ `, Ctrl-C as `^C`, and what is
//!   printed. An indented line continues a command. In the output, `…` stands for any text.
//! - A block with a language and a file name, such as `python handler.py`, is a file that the reader saves.
//! - A block `yaml` with whole manifests shows what `shop.yaml` has at that point.
//! - A page that links to `set-up.md` is read after that page.
//! - The commands that the sections "If it doesn't work" advise run last, and must succeed.

use std::{any::Any, collections::HashMap};

use queuebox_testkit as testkit;

use super::terminals::Terminals;
use crate::{docs::blocks, support::PATIENCE};

/// A reader runs these when the worker has done its part. They change nothing, so the test repeats them until then.
const OBSERVERS: [&str; 3] = ["queuebox explain", "queuebox dead-letters list", "SELECT "];

/// Kafka's scripts only start these classes. The test kit has its libraries without the scripts.
const KAFKA_TOOLS: [(&str, &str); 2] =
    [("kafka-topics.sh", "TopicCommand"), ("kafka-console-consumer.sh", "consumer.ConsoleConsumer")];

/// What is typed into a terminal, if anything, and the lines that then appear there.
struct Exchange {
    typed: Option<String>,
    lines: Vec<String>,
}

fn exchanges(block: &str) -> Vec<Exchange> {
    let new = |typed: Option<&str>| Exchange { typed: typed.map(str::to_owned), lines: Vec::new() };
    let mut all = vec![new(None)];
    for line in block.lines() {
        let last = all.last_mut().unwrap();
        match (line.strip_prefix("$ "), &mut last.typed) {
            (Some(command), _) => all.push(new(Some(command))),
            _ if line == "^C" => all.push(new(Some(line))),
            (None, Some(command)) if last.lines.is_empty() && line.starts_with("    ") => {
                *command += &format!("\n{line}");
            }
            _ => last.lines.push(line.to_owned()),
        }
    }
    all.retain(|exchange| exchange.typed.is_some() || !exchange.lines.is_empty());
    all
}

/// Whether `shown` is the text of `pattern`, in which `…` stands for any text.
fn matches(pattern: &str, shown: &str) -> bool {
    let Some((start, rest)) = pattern.split_once('…') else { return pattern == shown };
    let (middle, end) = rest.rsplit_once('…').unwrap_or(("", rest));
    let Some(between) = shown.strip_prefix(start).and_then(|it| it.strip_suffix(end)) else { return false };
    middle.split('…').try_fold(between, |left, part| Some(left.split_once(part)?.1)).is_some()
}

/// Ignores white space at the end of each line and of the whole text.
fn trimmed(text: &str) -> String {
    text.lines().map(str::trim_end).collect::<Vec<_>>().join("\n").trim_end().to_owned()
}

/// A page may leave out the lines that are only a comment.
fn without_comments(manifests: &str) -> String {
    manifests.split_inclusive('\n').filter(|line| !line.trim_start().starts_with('#')).collect()
}

/// The commands in the text of the sections "If it doesn't work".
fn advised_commands(page: &str) -> impl Iterator<Item = &str> {
    let sections = page.split("\n## ").filter(|section| section.starts_with("If it doesn't work"));
    sections.flat_map(|section| section.split('`').skip(1).step_by(2)).filter(|code| code.starts_with("queuebox "))
}

/// Follows a page, with servers of its own.
struct Reader {
    terminals: Terminals,
    /// The pattern for all that the running command of a terminal must have printed so far.
    printed: HashMap<String, String>,
    /// They stop when the reader is done.
    servers: Vec<Box<dyn Any>>,
}

impl Reader {
    fn new() -> Self {
        Self { terminals: Terminals::new(), printed: HashMap::new(), servers: Vec::new() }
    }

    fn with_sqlite() -> Self {
        testkit::on_path("sqlite3").unwrap();
        Self::new()
    }

    /// As on a managed server, the role `shop` owns its database and is no superuser.
    async fn with_postgres() -> Self {
        testkit::on_path("psql").unwrap();
        // This is PostgreSQL's default. With the test kit's value, QueueBox warns of two-phase commits.
        let server = testkit::private_postgres_with(&[("max_prepared_transactions", "0")]).await;
        let mut reader = Self::new();
        server.psql("postgres", "CREATE ROLE shop LOGIN PASSWORD 'secret'").await;
        server.psql("postgres", "CREATE DATABASE shop OWNER shop").await;
        reader.terminals.redirect(5432, server.port());
        reader.servers.push(Box::new(server));
        reader
    }

    async fn and_kafka(mut self) -> Self {
        let broker = testkit::private_kafka().await;
        let (java, libraries) = (testkit::on_path("java").unwrap(), testkit::cache_dir().join("kafka/libs/*"));
        let start = format!("'{}' -Xmx128m -XX:TieredStopAtLevel=1 -cp '{}'", java.display(), libraries.display());
        for (script, class) in KAFKA_TOOLS {
            self.terminals.run(&format!("{script}() {{ {start} org.apache.kafka.tools.{class} \"$@\"; }}")).await;
        }
        self.terminals.redirect(9092, broker.port());
        self.servers.push(Box::new(broker));
        self
    }

    /// Returns the number of commands.
    async fn follow(mut self, name: &str) -> usize {
        let root = testkit::workspace_root();
        let read = |name: &str| std::fs::read_to_string(root.join("docs/tutorials").join(name)).unwrap();
        let mut page = read(name).replace("PATH-TO-CHECKOUT", &root.display().to_string());
        if page.contains("](set-up.md)") {
            page.insert_str(0, &read("set-up.md"));
        }
        let mut commands = 0;
        for (info, text) in blocks(&page) {
            match info.split_once(' ').unwrap_or((info, "")) {
                ("console", terminal) => {
                    for exchange in exchanges(&text) {
                        commands += usize::from(exchange.typed.is_some());
                        self.exchange(terminal, &exchange).await;
                    }
                }
                ("yaml", "") if text.starts_with("apiVersion:") => {
                    let written = without_comments(&self.terminals.read("shop.yaml"));
                    let shown = without_comments(&self.terminals.with_our_ports(&text));
                    assert!(written.contains(&shown), "shop.yaml is\n{written}\nnot\n{shown}");
                }
                (_, file) if file.contains('.') => self.terminals.save(file, &text),
                _ => {}
            }
        }
        for command in advised_commands(&page) {
            self.terminals.run(command).await;
        }
        commands
    }

    async fn exchange(&mut self, terminal: &str, Exchange { typed, lines }: &Exchange) {
        let expected = trimmed(&self.terminals.with_our_ports(&lines.join("\n")));
        match typed.as_deref() {
            Some("^C") => self.terminals.press_ctrl_c(terminal).await,
            Some(command) if Terminals::keeps_running(command) => {
                self.terminals.start(terminal, command).await;
                self.printed.remove(terminal);
                self.wait_for(terminal, &expected).await;
            }
            Some(command) => self.run(command, &expected).await,
            None => self.wait_for(terminal, &expected).await,
        }
    }

    async fn run(&mut self, command: &str, expected: &str) {
        let deadline = tokio::time::Instant::now() + PATIENCE;
        let is_observer = OBSERVERS.iter().any(|observer| command.contains(observer));
        loop {
            let (is_ok, shown) = self.terminals.try_run(command).await;
            if (is_ok || is_observer) && matches(expected, &trimmed(&shown)) {
                return;
            }
            assert!(is_observer && tokio::time::Instant::now() < deadline, "{command}\n{shown}\nnot\n{expected}");
            tokio::time::sleep(std::time::Duration::from_millis(200)).await;
        }
    }

    /// Waits until a running command has printed `expected`, after what the page has shown of it before.
    async fn wait_for(&mut self, terminal: &str, expected: &str) {
        let pattern = self.printed.entry(terminal.to_owned()).or_default();
        *pattern += &format!("…{expected}…");
        testkit::eventually_ok(expected, PATIENCE, || async {
            let shown = trimmed(&self.terminals.process(terminal).output());
            if matches(pattern, &shown) { Ok(()) } else { Err(shown) }
        })
        .await;
    }
}

#[test]
fn an_ellipsis_stands_for_any_text_but_keeps_the_order() {
    assert!(["abcd", "a…", "…b…d", "a……cd…"].iter().all(|pattern| matches(pattern, "abcd")));
    assert!(!["abc", "b…", "…c", "…c…b…", "abc…cd"].iter().any(|pattern| matches(pattern, "abcd")));
}

#[tokio::test]
async fn the_quick_start_is_right() {
    assert!(Reader::with_sqlite().follow("first-steps.md").await >= 15);
}

#[tokio::test]
async fn the_tutorial_for_customer_webhooks_is_right() {
    assert!(Reader::with_postgres().await.follow("customer-webhooks.md").await >= 10);
}

#[tokio::test]
async fn the_tutorial_for_events_over_http_is_right() {
    assert!(Reader::with_postgres().await.follow("events-over-http.md").await >= 15);
}

#[tokio::test]
async fn the_tutorial_for_stripe_is_right() {
    assert!(Reader::with_postgres().await.follow("stripe.md").await >= 14);
}

#[tokio::test]
async fn the_tutorial_for_table_changes_is_right() {
    assert!(Reader::with_postgres().await.follow("table-changes.md").await >= 10);
}

#[tokio::test]
async fn the_tutorial_for_kafka_is_right() {
    assert!(Reader::with_postgres().await.and_kafka().await.follow("postgres-to-kafka.md").await >= 15);
}

#[tokio::test]
async fn the_tutorial_for_replacing_debezium_is_right() {
    assert!(Reader::with_postgres().await.and_kafka().await.follow("replace-debezium.md").await >= 10);
}

/// Python's installation keeps a core busy, and next to other tests it can take minutes.
mod alone {
    use super::*;

    #[tokio::test]
    async fn the_tutorial_for_handlers_is_right() {
        // The page installs the newest drivers. The test takes those with which the library is tested.
        let versions = testkit::workspace_root().join("clients/python/tests/requirements.txt");
        let mut reader = Reader::with_postgres().await;
        reader.terminals.run(&format!("export PIP_CONSTRAINT='{}'", versions.display())).await;
        assert!(reader.follow("handlers.md").await >= 20);
    }
}
