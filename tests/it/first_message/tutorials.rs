//! The tutorials are run as they are written.
//!
//! A block `console NAME` shows the terminal with that name: commands after `$ `, Ctrl-C as `^C`, and what is printed. An
//! indented line continues a command. In the output, `…` stands for any text.

use queuebox_testkit as testkit;

use super::terminals::Terminals;
use crate::support::PATIENCE;

/// A reader runs these when the worker has done its part. They change nothing, so the test repeats them until then.
const OBSERVERS: [&str; 3] = ["queuebox explain", "queuebox dead-letters list", "SELECT "];

/// What is typed into a terminal, if anything, and the lines that then appear there.
#[derive(Debug)]
struct Exchange {
    terminal: String,
    typed: Option<String>,
    lines: Vec<String>,
}

fn exchanges(page: &str) -> Vec<Exchange> {
    let mut all: Vec<Exchange> = Vec::new();
    for block in page.split("```console").skip(1) {
        let (terminal, text) = block.split("```").next().unwrap().split_once('\n').unwrap();
        let new = |typed: Option<&str>| Exchange {
            terminal: terminal.trim().to_owned(),
            typed: typed.map(str::to_owned),
            lines: Vec::new(),
        };
        all.push(new(None));
        for line in text.lines() {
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
    }
    all.retain(|exchange| exchange.typed.is_some() || !exchange.lines.is_empty());
    all
}

/// Whether `shown` is the text of `pattern`, in which `…` stands for any text.
fn matches(pattern: &str, shown: &str) -> bool {
    let Some((start, rest)) = pattern.split_once('…') else { return pattern == shown };
    let Some(shown) = shown.strip_prefix(start) else { return false };
    (0..=shown.len()).any(|skipped| shown.get(skipped..).is_some_and(|shown| matches(rest, shown)))
}

/// Ignores white space at the end of each line and of the whole text.
fn trimmed(text: &str) -> String {
    text.lines().map(str::trim_end).collect::<Vec<_>>().join("\n").trim_end().to_owned()
}

/// Returns the number of commands.
async fn follow(name: &str) -> usize {
    testkit::on_path("sqlite3").unwrap();
    let page = std::fs::read_to_string(testkit::workspace_root().join("docs/tutorials").join(name)).unwrap();
    let (exchanges, mut terminals) = (exchanges(&page), Terminals::new());
    for Exchange { terminal, typed, lines } in &exchanges {
        let expected = trimmed(&terminals.with_our_ports(&lines.join("\n")));
        match typed.as_deref() {
            Some("^C") => terminals.press_ctrl_c(terminal).await,
            Some(command) if Terminals::keeps_running(command) => {
                terminals.start(terminal, command).await;
                wait_for(&terminals, terminal, &expected).await;
            }
            Some(command) => {
                let deadline = tokio::time::Instant::now() + PATIENCE;
                let is_observer = OBSERVERS.iter().any(|observer| command.contains(observer));
                loop {
                    let (is_ok, shown) = terminals.try_run(command).await;
                    if (is_ok || is_observer) && matches(&expected, &trimmed(&shown)) {
                        break;
                    }
                    assert!(
                        is_observer && tokio::time::Instant::now() < deadline,
                        "{command}\n{shown}\nnot\n{expected}"
                    );
                    tokio::time::sleep(std::time::Duration::from_millis(200)).await;
                }
            }
            None => wait_for(&terminals, terminal, &expected).await,
        }
    }
    exchanges.iter().filter(|exchange| exchange.typed.is_some()).count()
}

async fn wait_for(terminals: &Terminals, terminal: &str, expected: &str) {
    testkit::eventually_ok(expected, PATIENCE, || async {
        let shown = trimmed(&terminals.process(terminal).output());
        if matches(&format!("…{expected}…"), &shown) { Ok(()) } else { Err(shown) }
    })
    .await;
}

#[tokio::test]
async fn the_quick_start_is_right() {
    assert!(follow("first-steps.md").await >= 15);
}

#[tokio::test]
async fn the_tutorial_for_customer_webhooks_is_right() {
    assert!(follow("customer-webhooks.md").await >= 10);
}
