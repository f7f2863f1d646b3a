//! The names of this program that other programs rely on, one per line. `cargo xtask surface` compares them with
//! the lists in `tests/surface`.

use clap::Command;
use queuebox_engine::metrics::METRICS;

/// Commands, their aliases, options, values of options, and environment variables.
pub fn commands(command: &Command, parent: &str) -> Vec<String> {
    let named = |name: &str| format!("{parent} {name}").trim_start().to_owned();
    let path = named(command.get_name());
    let mut lines: Vec<String> = command.get_all_aliases().map(named).chain([path.clone()]).collect();
    for option in command.get_arguments() {
        let longs = option.get_long().into_iter().chain(option.get_all_aliases().unwrap_or_default());
        let mut names: Vec<String> = longs.map(|long| format!("--{long}")).collect();
        names.extend(option.get_short().map(|short| format!("-{short}")));
        names.extend(option.is_positional().then(|| option.get_id().as_str().to_uppercase()));
        if let Some(name) = names.first().filter(|_| option.get_action().takes_values()) {
            let values = option.get_possible_values();
            lines.extend(values.iter().map(|value| format!("{path} {name} {}", value.get_name())));
        }
        names.extend(option.get_env().map(|variable| format!("${}", variable.display())));
        lines.extend(names.iter().map(|name| format!("{path} {name}")));
    }
    lines.extend(command.get_subcommands().flat_map(|inner| commands(inner, &path)));
    lines
}

/// Metrics of workers and of the operator, with their types and labels.
pub fn metrics() -> Vec<String> {
    let mut lines = Vec::new();
    let mut add = |name: &str, kind: &str, labels: Vec<&str>| {
        lines.push(format!("{name} {kind}"));
        lines.extend(labels.iter().map(|label| format!("{name} label {label}")));
    };
    for info in METRICS.iter() {
        add(info.name, info.kind, info.labels.to_vec());
    }
    for info in queuebox_operator::describe_metrics().unwrap_or_default() {
        add(&info.name, &info.kind, info.labels.iter().map(String::as_str).collect());
    }
    lines
}
