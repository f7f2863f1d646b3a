//! `queuebox completions`.

use super::terminals::Terminals;

#[tokio::test]
async fn bash_completes_commands_options_and_values() {
    let mut terminals = Terminals::new();
    for (typed, expected) in [
        ("lis", "listen"),
        ("dead-letters repl", "replay"),
        ("send --so", "--source"),
        ("init --job t", "table-changes"),
    ] {
        let script = format!(
            r#"source <(queuebox completions bash); COMP_WORDS=(queuebox {typed}); COMP_CWORD=$((${{#COMP_WORDS[@]}} - 1))
            _queuebox queuebox "${{COMP_WORDS[COMP_CWORD]}}" "${{COMP_WORDS[COMP_CWORD - 1]}}"; echo "${{COMPREPLY[@]}}""#
        );
        assert_eq!(terminals.run(&script).await.trim(), expected);
    }
}

#[tokio::test]
async fn each_shell_gets_its_own_script() {
    let mut terminals = Terminals::new();
    assert!(terminals.run("queuebox completions zsh").await.starts_with("#compdef queuebox\n"));
    assert!(terminals.run("queuebox completions fish").await.contains("\ncomplete -c queuebox "));
}
