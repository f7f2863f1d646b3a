//! A browser for tests of pages: headless Chromium, asked over the pipe of its DevTools protocol.
//!
//! It has one page. What a user would wait for is waited for: text that appears, a button that can be pressed.

use std::{
    path::Path,
    process::Command,
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader},
    net::unix::pipe,
};

use crate::{Process, packages};

/// The protocol is spoken over the descriptors 3 and 4.
const START: &str = r#"exec "$0" "$@" 3<requests 4>answers"#;
const PATIENCE: Duration = Duration::from_secs(60);

/// See the module. It ends when it is dropped.
#[derive(Debug)]
pub struct Browser {
    // Ends before its folder goes.
    _process: Process,
    _folder: tempfile::TempDir,
    requests: pipe::Sender,
    answers: BufReader<pipe::Receiver>,
    session: Option<String>,
    last_id: u64,
}

impl Browser {
    /// Starts one with an empty page of 1100 by 800 pixels.
    pub async fn start() -> Browser {
        Self::try_start().await.unwrap_or_else(|error| panic!("cannot start a browser: {error:#}"))
    }

    async fn try_start() -> Result<Browser> {
        let program = packages::installed("chromium", || packages::find_program("chromium"))?;
        let folder = tempfile::Builder::new().prefix("queuebox-browser-").tempdir()?;
        let pipes = ["requests", "answers"].map(|name| folder.path().join(name));
        let status = Command::new("mkfifo").args(&pipes).status().context("mkfifo")?;
        anyhow::ensure!(status.success(), "mkfifo ended with {status}");
        // Open in both directions, so that neither side waits for the other.
        let requests = pipe::OpenOptions::new().read_write(true).open_sender(&pipes[0])?;
        let answers = pipe::OpenOptions::new().read_write(true).open_receiver(&pipes[1])?;
        let process = Process::program("/bin/sh").args(["-c", START]).arg(program).dir(folder.path()).args([
            "--headless",
            "--remote-debugging-pipe",
            "--no-sandbox",
            "--disable-gpu",
            "--disable-dev-shm-usage",
            "--disable-background-networking",
            "--disable-component-update",
            "--no-first-run",
            "--hide-scrollbars",
            "--user-data-dir=profile",
        ]);
        let mut browser = Browser {
            _process: process.env("HOME", folder.path()).spawn(),
            _folder: folder,
            requests,
            answers: BufReader::new(answers),
            session: None,
            last_id: 0,
        };
        let target = browser.ask("Target.createTarget", json!({ "url": "about:blank" })).await?;
        let target = json!({ "targetId": target["targetId"], "flatten": true });
        let attached = browser.ask("Target.attachToTarget", target).await?;
        browser.session = attached["sessionId"].as_str().map(str::to_owned);
        browser.look(1100, 800, false).await;
        Ok(browser)
    }

    /// Sends a command and waits for its answer; events are left aside.
    async fn ask(&mut self, method: &str, params: Value) -> Result<Value> {
        self.last_id += 1;
        let mut request = json!({ "id": self.last_id, "method": method, "params": params });
        if let Some(session) = &self.session {
            request["sessionId"] = json!(session);
        }
        let mut bytes = serde_json::to_vec(&request)?;
        bytes.push(0);
        self.requests.write_all(&bytes).await?;
        loop {
            let mut bytes = Vec::new();
            let read = self.answers.read_until(0, &mut bytes);
            tokio::time::timeout(PATIENCE, read).await.with_context(|| format!("no answer to {method}"))??;
            bytes.pop();
            let answer: Value = serde_json::from_slice(&bytes)?;
            if answer["id"] == self.last_id {
                anyhow::ensure!(answer["error"].is_null(), "{method}: {}", answer["error"]);
                return Ok(answer["result"].clone());
            }
        }
    }

    async fn command(&mut self, method: &str, params: Value) -> Value {
        self.ask(method, params).await.unwrap_or_else(|error| panic!("{error:#}"))
    }

    /// Size in pixels and colour scheme of the page.
    pub async fn look(&mut self, width: u32, height: u32, is_dark: bool) {
        let size = json!({ "width": width, "height": height, "deviceScaleFactor": 1, "mobile": false });
        self.command("Emulation.setDeviceMetricsOverride", size).await;
        let scheme = json!({ "name": "prefers-color-scheme", "value": if is_dark { "dark" } else { "light" } });
        self.command("Emulation.setEmulatedMedia", json!({ "features": [scheme] })).await;
    }

    /// Pages run no scripts from now on.
    pub async fn without_scripts(&mut self) {
        self.command("Emulation.setScriptExecutionDisabled", json!({ "value": true })).await;
    }

    /// Opens a page and waits until it is there.
    pub async fn open(&mut self, url: &str) {
        let answer = self.command("Page.navigate", json!({ "url": url })).await;
        assert!(answer["errorText"].is_null(), "{url}: {answer}");
        self.wait("the page", "document.readyState === 'complete'").await;
    }

    /// Presses the browser's Back button.
    pub async fn back(&mut self) {
        let history = self.command("Page.getNavigationHistory", json!({})).await;
        let previous = history["currentIndex"].as_u64().and_then(|index| index.checked_sub(1));
        let entry = &history["entries"][previous.unwrap_or_else(|| panic!("no earlier page: {history}")) as usize];
        self.command("Page.navigateToHistoryEntry", json!({ "entryId": entry["id"] })).await;
    }

    /// Saves downloads in this directory from now on. A file gets its name when it is complete.
    pub async fn download_to(&mut self, folder: &Path) {
        self.command("Browser.setDownloadBehavior", json!({ "behavior": "allow", "downloadPath": folder })).await;
    }

    /// Value of a JavaScript expression; an error while a page gives way to the next one.
    async fn evaluate(&mut self, expression: &str) -> Result<Value> {
        let params = json!({ "expression": expression, "returnByValue": true, "awaitPromise": true });
        let answer = self.ask("Runtime.evaluate", params).await?;
        anyhow::ensure!(answer["exceptionDetails"].is_null(), "{}", answer["exceptionDetails"]);
        Ok(answer["result"]["value"].clone())
    }

    /// Waits until a JavaScript expression is true, and returns its value. Panics with the text of the page.
    pub async fn wait(&mut self, what: &str, expression: &str) -> Value {
        let started = Instant::now();
        loop {
            let value = self.evaluate(expression).await;
            match &value {
                Ok(found) if !matches!(found, Value::Null | Value::Bool(false)) => return found.clone(),
                _ if started.elapsed() < PATIENCE => tokio::time::sleep(Duration::from_millis(30)).await,
                _ => panic!("{what} did not come ({value:?}); the page says: {}", self.text().await),
            }
        }
    }

    /// What a reader of the page sees.
    pub async fn text(&mut self) -> String {
        let text = self.evaluate("document.body.innerText").await;
        text.map(|text| text.as_str().unwrap_or_default().to_owned()).unwrap_or_else(|error| format!("{error:#}"))
    }

    /// Waits until the page shows this text.
    pub async fn sees(&mut self, text: &str) {
        self.wait(&format!("{text:?}"), &format!("document.body.innerText.includes({})", json!(text))).await;
    }

    /// Follows a link or presses a button whose text begins like this, as soon as there is one.
    pub async fn press(&mut self, text: &str) {
        let find = format!(
            "(() => {{ const found = [...document.querySelectorAll('a, button, summary')].find(it => \
             it.checkVisibility() && it.innerText.trim().startsWith({})); found?.click(); return !!found; }})()",
            json!(text)
        );
        self.wait(&format!("{text:?} to press"), &find).await;
    }

    /// Types into the field with this label, and ends with Enter.
    pub async fn enter(&mut self, label: &str, text: &str) {
        let find = format!(
            "(() => {{ const label = {}; const found = [...document.querySelectorAll('input')].find(it => it.type !== 'hidden' && \
             ((it.ariaLabel ?? '').startsWith(label) || [...it.labels].some(one => one.innerText.trim().startsWith(label)))); \
             found?.focus(); found?.select(); return !!found; }})()",
            json!(label)
        );
        self.wait(&format!("a field {label:?}"), &find).await;
        self.command("Input.insertText", json!({ "text": text })).await;
        let key = |kind: &str| json!({ "type": kind, "key": "Enter", "code": "Enter", "windowsVirtualKeyCode": 13, "text": "\r" });
        self.command("Input.dispatchKeyEvent", key("keyDown")).await;
        self.command("Input.dispatchKeyEvent", key("keyUp")).await;
    }

    /// Replaces the text of the text area with this label.
    pub async fn write(&mut self, label: &str, text: &str) {
        let find = format!(
            "(() => {{ const found = [...document.querySelectorAll('textarea')].find(it => \
             it.labels[0].innerText.trim().startsWith({})); found?.focus(); found?.select(); return !!found; }})()",
            json!(label)
        );
        // While the page loads, the text area can be there before its text, which would then not be selected.
        let find = format!("document.readyState === 'complete' && {find}");
        self.wait(&format!("a text area {label:?}"), &find).await;
        self.command("Input.insertText", json!({ "text": text })).await;
    }

    /// Writes what the page looks like as a PNG.
    pub async fn picture(&mut self, file: &Path) {
        let answer = self.command("Page.captureScreenshot", json!({ "format": "png" })).await;
        let picture = STANDARD.decode(answer["data"].as_str().unwrap_or_default());
        std::fs::write(file, picture.unwrap_or_else(|error| panic!("{error}"))).unwrap();
    }
}
