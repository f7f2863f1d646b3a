//! A user's terminal: a checkout, the tools, and a kubeconfig whose namespace is the application's.

use std::{
    path::{Path, PathBuf},
    process::Command,
};

use queuebox_testkit as testkit;

use super::node::{Node, output};
use crate::chart;

pub struct Terminal {
    home: tempfile::TempDir,
}

impl Terminal {
    pub async fn open(node: &Node, namespace: &str) -> Self {
        let terminal = Self { home: tempfile::tempdir().unwrap() };
        for part in ["charts", "deploy"] {
            std::os::unix::fs::symlink(testkit::workspace_root().join(part), terminal.file(part)).unwrap();
        }
        std::fs::copy(node.config(), terminal.file("kubeconfig")).unwrap();
        terminal.run(&format!("kubectl config set-context --current --namespace={namespace}")).await;
        terminal
    }

    /// A file of the working directory, which is also the first one in `PATH`.
    pub fn file(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    /// Replaces a text that the file must contain.
    pub fn edit(&self, name: &str, old: &str, new: &str) {
        let text = std::fs::read_to_string(self.file(name)).unwrap();
        assert!(text.contains(old), "{name} lacks {old}:\n{text}");
        std::fs::write(self.file(name), text.replace(old, new)).unwrap();
    }

    /// Runs a script up to its first error. Returns standard output, or in case of an error all output.
    pub async fn try_run(&self, script: &str) -> Result<String, String> {
        let (kubectl, program) = (chart::tool("kubectl"), testkit::queuebox_binary());
        let [tools, build] = [Path::new(kubectl.get_program()), &program].map(|it| it.parent().unwrap().display());
        let path = format!("{}:{tools}:{build}:{}", self.home.path().display(), std::env::var("PATH").unwrap());
        let mut command = Command::new("bash");
        command.args(["-eo", "pipefail", "-c", script]).current_dir(self.home.path());
        command.env("PATH", path).env("KUBECONFIG", self.file("kubeconfig"));
        output(command, None).await
    }

    /// [`Terminal::try_run`], which has to work.
    pub async fn run(&self, script: &str) -> String {
        let printed = self.try_run(script).await.unwrap_or_else(|error| panic!("{script}\n{error}"));
        eprintln!("$ {script}\n{printed}");
        printed
    }
}
