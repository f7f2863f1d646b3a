//! Runs commands as a user types them, in an empty directory. Only the ports differ, so that tests can run together.

use std::{collections::HashMap, path::Path};

use queuebox_testkit::{self as testkit, Process, ProcessBuilder};

use crate::support::PATIENCE;

const RECEIVER: u16 = 8099;
const WEBHOOKS: u16 = 8080;
const MANAGEMENT: u16 = 9090;

pub struct Terminals {
    /// The commands so far that define a variable or a function, or enter a virtual environment. They apply
    /// to all terminals.
    definitions: String,
    /// The command that occupies a terminal, by the name of the terminal.
    running: HashMap<String, Process>,
    folder: tempfile::TempDir,
    /// Our port for each that the manual names.
    ports: HashMap<u16, u16>,
}

impl Terminals {
    pub fn new() -> Self {
        Self {
            definitions: String::new(),
            running: HashMap::new(),
            folder: tempfile::Builder::new().prefix("queuebox-terminals-").tempdir().unwrap(),
            ports: [RECEIVER, WEBHOOKS, MANAGEMENT].map(|usual| (usual, testkit::free_port())).into(),
        }
    }

    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Whether a command occupies its terminal until Ctrl-C.
    pub fn keeps_running(command: &str) -> bool {
        ["queuebox listen", "queuebox run", "python3 handler.py"].iter().any(|start| command.starts_with(start))
    }

    /// Leads the commands to a server that listens on another port than its usual one.
    pub fn redirect(&mut self, usual: u16, ours: u16) {
        self.ports.insert(usual, ours);
    }

    pub fn with_our_ports(&self, text: &str) -> String {
        let is_separator = |letter: char| !letter.is_alphanumeric();
        let replace = |piece: &str| {
            let word = piece.trim_end_matches(is_separator);
            let ours = word.parse().ok().and_then(|usual| self.ports.get(&usual));
            ours.map_or_else(|| piece.to_owned(), |ours| piece.replacen(word, &ours.to_string(), 1))
        };
        text.split_inclusive(is_separator).map(replace).collect()
    }

    /// Saves a file with our ports. A Relay has its ports by default, so it gets a line for them.
    pub fn save(&self, file: &str, text: &str) {
        let mut text = self.with_our_ports(text);
        if let Some(relay) = text.find("\nkind: Relay") {
            let from_relay = text.split_off(relay);
            text += &from_relay.replacen("spec:\n", &format!("spec:\n{}", self.ports_of_relay()), 1);
        }
        std::fs::write(self.folder().join(file), text).unwrap();
    }

    /// The text of a file, without the line that [`Self::save`] adds.
    pub fn read(&self, file: &str) -> String {
        std::fs::read_to_string(self.folder().join(file)).unwrap().replace(&self.ports_of_relay(), "")
    }

    fn ports_of_relay(&self) -> String {
        format!("  http: {{port: {}, managementPort: {}}}\n", self.ports[&WEBHOOKS], self.ports[&MANAGEMENT])
    }

    /// Runs a command to its end. Returns whether it has succeeded, and what the terminal shows.
    pub async fn try_run(&mut self, command: &str) -> (bool, String) {
        let process = self.shell(command).spawn();
        let is_ok = process.wait(PATIENCE).await.success();
        if command.starts_with("export ") || command.ends_with("/bin/activate") || command.contains("() {") {
            self.definitions += &format!("{command}\n");
        }
        let shown = process.output();
        if let Some(file) = shown.strip_prefix("Wrote ").and_then(|rest| rest.split_inclusive(".yaml").next()) {
            self.save(file, &self.read(file));
        }
        (is_ok, shown)
    }

    /// The same for a command that must succeed.
    pub async fn run(&mut self, command: &str) -> String {
        let (is_ok, shown) = self.try_run(command).await;
        assert!(is_ok, "{command}\n{shown}");
        shown
    }

    /// Starts a command that keeps running. If that is a receiver or a worker, waits until it is ready.
    pub async fn start(&mut self, terminal: &str, command: &str) {
        let is_receiver = command.starts_with("queuebox listen");
        let port = if is_receiver { format!(" --port {RECEIVER}") } else { String::new() };
        let process = self.shell(&format!("exec {command}{port}")).spawn();
        if is_receiver {
            process.wait_output("Listening on", PATIENCE).await;
        } else if command.starts_with("queuebox run") {
            process.wait_ready(&format!("http://127.0.0.1:{}/readyz", self.ports[&MANAGEMENT]), PATIENCE).await;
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
        let script = self.with_our_ports(&format!("set -euo pipefail\n{}{command}", self.definitions));
        Process::program("bash").arg("-c").arg(script).env("PATH", path).dir(self.folder())
    }
}
