//! The rule for the modules of the engine: imports run one way.

use std::path::Path;

use anyhow::Result;

/// The modules at the top of the engine. Each may import only those of earlier lines, and the outbox not the inbox.
const LAYERS: &[&[&str]] = &[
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

/// All violations of the rule.
pub fn check() -> Result<Vec<String>> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(crate::root().join("crates/engine/src"))? {
        let path = entry?.path();
        check_path(&path.file_stem().unwrap_or_default().to_string_lossy(), &path, &mut found)?;
    }
    Ok(found)
}

fn check_path(module: &str, path: &Path, found: &mut Vec<String>) -> Result<()> {
    if path.is_dir() {
        for entry in std::fs::read_dir(path)? {
            check_path(module, &entry?.path(), found)?;
        }
    } else if path.extension().is_some_and(|extension| extension == "rs") {
        let source = std::fs::read_to_string(path)?;
        found.extend(violations(module, &source).iter().map(|it| format!("{}: {it}", path.display())));
    }
    Ok(())
}

fn violations(module: &str, source: &str) -> Vec<String> {
    let layer_of = |module: &str| LAYERS.iter().position(|layer| layer.contains(&module));
    if layer_of(module).is_none() {
        return vec![format!("unknown module {module}: add it to crates/xtask/src/arch/engine.rs")];
    }
    let code: String = source.lines().filter(|line| !line.trim_start().starts_with("//")).collect();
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
}
