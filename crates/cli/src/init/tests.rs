use clap::ValueEnum as _;

use super::*;
use crate::manifests::WrongUsage;

fn all_options() -> Vec<Options> {
    let mut all = Vec::new();
    for kubernetes in [false, true] {
        for job in Job::value_variants().iter().copied().map(Some) {
            for database in Database::value_variants().iter().copied().map(Some) {
                for destination in Destination::value_variants().iter().copied().map(Some) {
                    all.push(Options { job, database, destination, url: None, kubernetes, name: "own".to_owned() });
                }
            }
        }
    }
    all
}

#[test]
fn every_combination_passes_check_or_is_refused() {
    let mut written = 0;
    for options in all_options() {
        let is_impossible = (options.database == Some(Database::Sqlite) && options.kubernetes)
            || (options.database == Some(Database::Sqlserver) && options.job == Some(Job::TableChanges))
            || (options.destination != Some(Destination::Http) && options.job == Some(Job::CustomerWebhooks));
        let choices = match Choices::of(&options, &mut Questions::<&[u8]>::new(None)) {
            Ok(choices) => choices,
            Err(error) => {
                assert!(is_impossible && error.is::<WrongUsage>(), "{options:?}: {error}");
                continue;
            }
        };
        written += 1;
        let text = templates::manifests(&choices);
        let report = templates::check(&choices);
        assert!(report.problems.is_empty() && report.warnings.is_empty(), "{text}{report:?}");

        let database = choices.database.to_possible_value().unwrap();
        let destination = choices.destination.to_possible_value().unwrap();
        assert!(text.contains(&format!("\n    {}:", database.get_name())), "{text}");
        assert_eq!(report.relays[0].destinations[0].connector.kind(), destination.get_name());
        assert_eq!(
            report.relays[0].destinations[0].batch.is_some(),
            choices.destination == Destination::Kafka,
            "{text}"
        );
        assert_eq!(text.matches("deadMaxAge: 90d").count(), 2, "{text}");
        assert!(
            !text.contains("shop") && text.contains(choices.address.as_ref().map_or("", |it| it.as_str())),
            "{text}"
        );

        let printed: String = steps::of(&choices).iter().map(ToString::to_string).collect();
        for variable in text.split("{env: ").skip(1).chain(text.split(", key: ").skip(1)) {
            assert!(printed.contains(&format!("export {}=", variable.split('}').next().unwrap())), "{printed}");
        }
        let is_for_this_machine = ["{env:", "127.0.0.1", "allow"].iter().any(|word| text.contains(word));
        assert!(!(options.kubernetes && is_for_this_machine), "{text}");
    }
    assert_eq!(written, 140);
}

#[test]
fn a_terminal_is_asked_only_for_what_the_options_leave_open() {
    let options =
        Options { job: None, database: None, destination: None, url: None, kubernetes: true, name: "own".to_owned() };
    let typed = "table-changes\nsqlserver\n2\nkafka\nuser:word@k:9092\nhttp://k:9092\nk:9092\n";
    let choices = Choices::of(&options, &mut Questions::new(Some(typed.as_bytes()))).unwrap();
    assert_eq!((choices.job, choices.database), (Job::TableChanges, Database::Mysql));
    assert!(templates::manifests(&choices).contains("bootstrapServers: \"k:9092\"\n"));

    let options = Options { job: Some(Job::CustomerWebhooks), database: Some(Database::Postgres), ..options };
    assert!(Choices::of(&options, &mut Questions::new(Some(&b""[..]))).is_ok());
}
