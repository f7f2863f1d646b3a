//! Runs commands as a user types them, in an empty directory. Only the ports differ, so that tests can run together.

use std::{collections::HashMap, path::Path};

use queuebox_testkit::{self as testkit, Process, ProcessBuilder};

use crate::support::PATIENCE;

pub struct Terminals {
    /// The commands so far that define a variable or a function. They apply to all terminals.
    definitions: String,
    /// The command that occupies a terminal, by the name of the terminal.
    running: HashMap<String, Process>,
    folder: tempfile::TempDir,
    receiver_port: u16,
    webhook_port: u16,
    management_port: u16,
}

impl Terminals {
    pub fn new() -> Self {
        Self {
            definitions: String::new(),
            running: HashMap::new(),
            folder: tempfile::Builder::new().prefix("queuebox-terminals-").tempdir().unwrap(),
            receiver_port: testkit::free_port(),
            webhook_port: testkit::free_port(),
            management_port: testkit::free_port(),
        }
    }

    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Whether a command occupies its terminal until Ctrl-C.
    pub fn keeps_running(command: &str) -> bool {
        command.starts_with("queuebox listen") || command.starts_with("queuebox run")
    }

    pub fn with_our_ports(&self, text: &str) -> String {
        let ports = [(8099, self.receiver_port), (8080, self.webhook_port), (9090, self.management_port)];
        ports
            .iter()
            .fold(text.to_owned(), |text, (usual, ours)| text.replace(&format!(":{usual}"), &format!(":{ours}")))
    }

    /// Runs a command to its end. Returns whether it has succeeded, and what the terminal shows.
    pub async fn try_run(&mut self, command: &str) -> (bool, String) {
        if command.starts_with("export ") || command.contains("() {") {
            self.definitions += &format!("{command}\n");
        }
        let process = self.shell(command).spawn();
        let is_ok = process.wait(PATIENCE).await.success();
        let shown = process.output();
        if let Some(file) = shown.strip_prefix("Wrote ").and_then(|rest| rest.split_inclusive(".yaml").next()) {
            let path = self.folder().join(file);
            let ports =
                format!("spec:\n  http: {{port: {}, managementPort: {}}}\n", self.webhook_port, self.management_port);
            let text = self.with_our_ports(&std::fs::read_to_string(&path).unwrap());
            std::fs::write(path, text.replacen("spec:\n", &ports, 1)).unwrap();
        }
        (is_ok, shown)
    }

    /// The same for a command that must succeed.
    pub async fn run(&mut self, command: &str) -> String {
        let (is_ok, shown) = self.try_run(command).await;
        assert!(is_ok, "{command}\n{shown}");
        shown
    }

    /// Starts a receiver or a worker, and waits until it is ready.
    pub async fn start(&mut self, terminal: &str, command: &str) {
        let process;
        if command.starts_with("queuebox listen") {
            process = self.shell(&format!("exec {command} --port {}", self.receiver_port)).spawn();
            process.wait_output("Listening on", PATIENCE).await;
        } else {
            process = self.shell(&format!("exec {command}")).spawn();
            process.wait_ready(&format!("http://127.0.0.1:{}/readyz", self.management_port), PATIENCE).await;
        }
        assert!(self.running.insert(terminal.to_owned(), process).is_none(), "{terminal} is occupied");
    }

    pub async fn press_ctrl_c(&mut self, terminal: &str) {
        let process = self.running.remove(terminal).unwrap();
        process.signal(testkit::Signal::Int);
        assert!(process.wait(PATIENCE).await.success(), "{}", process.output());
    }

    /// The command that occupies a terminal.
    pub fn process(&self, terminal: &str) -> &Process {
        &self.running[terminal]
    }

    fn shell(&self, command: &str) -> ProcessBuilder {
        let program = testkit::queuebox_binary();
        let path = format!("{}:{}", program.parent().unwrap().display(), std::env::var("PATH").unwrap_or_default());
        let script = format!("set -euo pipefail\n{}{}", self.definitions, self.with_our_ports(command));
        Process::program("bash").arg("-c").arg(script).env("PATH", path).dir(self.folder())
    }
}
