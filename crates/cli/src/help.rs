//! Arranges the help: commands by task, and examples for each.

use clap::{Arg, Command};

const GROUPS: [(&str, &[&str]); 6] = [
    ("Get started", &["demo", "init", "listen", "run", "send"]),
    ("Check a change", &["check", "diff", "doctor"]),
    ("Set up", &["migrate", "takeover", "trigger", "convert", "generate", "operator", "completions"]),
    ("Watch", &["status", "explain", "tail", "wait", "probe"]),
    ("Manage messages", &["dead-letters", "pause", "resume", "cancel", "erase"]),
    ("Measure", &["bench", "lab"]),
];

/// The options of `run` that are meant for pods.
const POD_OPTIONS: [&str; 6] =
    ["cluster", "cluster_name", "config_version", "other_workers", "force_rollout", "other_tables"];

/// A command shows the first two lines that call it.
const EXAMPLES: &str = include_str!("examples.txt");

/// Returns the program with its arranged help. It accepts the same arguments.
pub fn arrange(program: Command) -> Command {
    let heading = *program.get_styles().get_header();
    // Clap has only one heading for all commands.
    let mut list = String::new();
    for (title, names) in GROUPS {
        let commands = names.iter().filter_map(|name| program.find_subcommand(name));
        list += &format!("{heading}{title}:{heading:#}\n");
        for command in commands {
            let about = command.get_about().map(ToString::to_string).unwrap_or_default();
            let aliases: String = command.get_visible_aliases().map(|it| format!(" [alias: {it}]")).collect();
            list += &format!("  {:14}{}{aliases}\n", command.get_name(), about.split(". ").next().unwrap_or_default());
        }
        list.push('\n');
    }
    // Only dead letters have a code and a reason.
    let hide = |command: Command, option| command.mut_arg(option, |it| it.hide(true));
    program
        .help_template(format!(
            "{{about}}\n\n{{usage-heading}} {{usage}}\n\n{list}{heading}Options:{heading:#}\n{{options}}{{after-help}}"
        ))
        .after_help("`queuebox help COMMAND` shows the options of a command, and examples.")
        .mut_subcommands(|it| if it.get_name() == "cancel" { hide(hide(it, "code"), "reason") } else { it })
        .mut_subcommands(|it| if it.get_name() == "run" { it.mut_args(with_heading) } else { it })
        .mut_subcommands(|it| with_examples(it, "queuebox"))
}

fn with_heading(option: Arg) -> Arg {
    if POD_OPTIONS.contains(&option.get_id().as_str()) { option.help_heading("Kubernetes") } else { option }
}

fn with_examples(command: Command, parent: &str) -> Command {
    let (path, heading) = (format!("{parent} {}", command.get_name()), *command.get_styles().get_header());
    let lines = EXAMPLES.lines().filter(|line| *line == path || line.starts_with(&format!("{path} ")));
    let examples: String = lines.take(2).map(|line| format!("\n  {line}")).collect();
    let command = command.mut_subcommands(|it| with_examples(it, &path));
    if examples.is_empty() { command } else { command.after_help(format!("{heading}Examples:{heading:#}{examples}")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn visible(command: &Command) -> impl Iterator<Item = &Command> {
        command.get_subcommands().filter(|it| !it.is_hide_set())
    }

    #[test]
    fn each_command_is_listed_and_has_an_example() {
        let help = crate::program().render_help().to_string();
        assert!(help.contains("Get started:\n  demo "), "{help}");
        for command in visible(&crate::program()) {
            assert!(help.contains(&format!("\n  {command} ")), "{command} is in no group");
            for it in visible(command).chain([command]) {
                assert!(it.clone().render_long_help().to_string().contains("Examples:"), "{it} has no example");
            }
        }
    }

    #[test]
    fn each_example_parses() {
        for line in EXAMPLES.lines().filter(|line| cfg!(feature = "brokers") || !line.starts_with("queuebox bench")) {
            let words = line.split(' ').map(|word| word.trim_matches('\''));
            crate::program().try_get_matches_from(words).unwrap_or_else(|error| panic!("{line}: {error}"));
        }
    }
}
