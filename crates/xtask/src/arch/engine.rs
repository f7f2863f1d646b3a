//! The rule for the modules of the engine, and for the parts of its worker: imports run one way.

use std::path::Path;

use anyhow::Result;

/// The modules at the top of the engine. Each may import only those of earlier lines, and the outbox not the inbox.
const LAYERS: &[&[&str]] = &[
    &["late", "source_events", "trouble"],
    &["budget", "ids", "json", "lease", "memory", "pages", "spans", "tail"],
    &["expression"],
    &["transform"],
    &["cloud_events", "condition"],
    &["config"],
    &["inbox"],
    &["metrics"],
    &["outbox"],
    &["retention"],
    &["worker"],
    &["lib"],
];

/// The parts of `worker`. Each may import only those of earlier lines, and nothing that `worker/mod.rs` itself has.
const WORKER_LAYERS: &[&[&str]] = &[
    &["coordination", "count_schedule", "hazards", "shares", "source_lease", "surveyed"],
    &["peers"],
    &["protocols"],
    &["maintenance"],
    &["context"],
    &["lease_manager", "watchdog"],
    &["survey"],
    &["source_watch"],
    &["view"],
    &["source_history", "waits"],
];

/// All violations of the rule.
pub fn check() -> Result<Vec<String>> {
    let mut found = Vec::new();
    check_directory(&crate::root().join("crates/engine/src"), &[], &mut found)?;
    Ok(found)
}

/// `parent` is the path of the module that the directory stands for.
fn check_directory(directory: &Path, parent: &[&str], found: &mut Vec<String>) -> Result<()> {
    for entry in std::fs::read_dir(directory)? {
        let path = entry?.path();
        let name = path.file_stem().unwrap_or_default().to_string_lossy();
        let module = if name == "mod" { parent.to_vec() } else { [parent, &[&name]].concat() };
        if path.is_dir() {
            check_directory(&path, &module, found)?;
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let source = std::fs::read_to_string(&path)?;
            let mut broken = violations(module[0], &source);
            if let ["worker", part, below @ ..] = module.as_slice() {
                broken.extend(violations_in_worker(part, below.len(), &source));
            }
            found.extend(broken.iter().map(|it| format!("{}: {it}", path.display())));
        }
    }
    Ok(())
}

fn without_comments(source: &str) -> String {
    source.lines().filter(|line| !line.trim_start().starts_with("//")).collect()
}

/// `depth` is the number of modules between the part and this file.
fn violations_in_worker(part: &str, depth: usize, source: &str) -> Vec<String> {
    let layer_of = |part: &str| WORKER_LAYERS.iter().position(|layer| layer.contains(&part));
    if layer_of(part).is_none() {
        return vec![format!("unknown part worker::{part}: add it to crates/xtask/src/arch/engine.rs")];
    }
    // In a module of tests, `super` is the file itself.
    let code = without_comments(source.split("#[cfg(test)]").next().unwrap_or_default());
    let up_to_worker = "super::".repeat(depth + 1);
    let imports = code.split("worker::").skip(1).chain(code.split(&up_to_worker).skip(1)).flat_map(first_segments);
    let is_below = |import: &str| layer_of(import).is_some() && layer_of(import) < layer_of(part);
    let forbidden = imports.filter(|import| *import != part && !is_below(import));
    forbidden.map(|import| format!("worker::{part} must not import worker::{import}")).collect()
}

fn violations(module: &str, source: &str) -> Vec<String> {
    let layer_of = |module: &str| LAYERS.iter().position(|layer| layer.contains(&module));
    if layer_of(module).is_none() {
        return vec![format!("unknown module {module}: add it to crates/xtask/src/arch/engine.rs")];
    }
    let code = without_comments(source);
    let imports = code.split("crate::").skip(1).flat_map(first_segments);
    let is_below = |import: &str| layer_of(import) < layer_of(module) && (module, import) != ("outbox", "inbox");
    let forbidden = imports.filter(|import| *import != module && !is_below(import));
    forbidden.map(|import| format!("{module} must not import {import}")).collect()
}

/// Returns `a` for a text that begins with `a::b`, and `a` and `c` for one that begins with `{a::b, c}`.
fn first_segments(text: &str) -> Vec<&str> {
    if !text.starts_with('{') {
        return vec![first_word(text)];
    }
    let mut segments = Vec::new();
    let mut depth = 0;
    for (at, sign) in text.match_indices(['{', ',', '}']) {
        match sign {
            "{" => depth += 1,
            "}" if depth == 1 => break,
            "}" => depth -= 1,
            _ => {}
        }
        if depth == 1 && sign != "}" {
            segments.push(first_word(&text[at + 1..]));
        }
    }
    // A comma may end the list.
    segments.retain(|segment| !segment.is_empty());
    segments
}

fn first_word(text: &str) -> &str {
    text.trim_start().split(|it: char| !it.is_alphanumeric() && it != '_').next().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_inbox_imports_neither_the_outbox_nor_the_worker() {
        let source = "//! See [crate::retention].
            use crate::{config::{Route, retention}, inbox::intake, outbox::Share,};
            fn start() { crate::worker::spawn_until(); }";
        assert_eq!(violations("inbox", source), ["inbox must not import outbox", "inbox must not import worker"]);
        assert_eq!(violations("outbox", source)[0], "outbox must not import inbox");
        assert!(violations("worker", source).is_empty());
        assert!(violations("other", "")[0].starts_with("unknown module"));
    }

    #[test]
    fn a_part_of_the_worker_imports_neither_its_user_nor_the_worker_itself() {
        let source = "use super::{shares::Workers, lease_manager::Parts,};
            use crate::{config::RelayConfig, worker::Backlog};
            #[cfg(test)] mod tests { use super::Health; }";
        let of_worker = "worker::protocols must not import worker::Backlog";
        let of_user = "worker::protocols must not import worker::lease_manager";
        assert_eq!(violations_in_worker("protocols", 0, source), [of_worker, of_user]);
        assert_eq!(violations_in_worker("protocols", 1, source), [of_worker]);
        assert_eq!(violations_in_worker("protocols", 1, "use super::super::lease_manager;"), [of_user]);
        assert!(violations_in_worker("other", 0, "")[0].starts_with("unknown part"));
    }
}
