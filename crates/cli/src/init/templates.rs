//! Makes manifests from the example of a job. The examples use SQLite and HTTP, and other choices replace those blocks.

use queuebox_api::{Manifests, Report, Target};

use super::{
    SCHEMA_FILE,
    choices::{Choices, Database, Destination, Job},
};

const SEPARATOR: &str = "---\n";

fn example(job: Job) -> &'static str {
    match job {
        Job::Events => include_str!("../../../../deploy/examples/jobs/events.yaml"),
        Job::CustomerWebhooks => include_str!("../../../../deploy/examples/jobs/customer-webhooks.yaml"),
        Job::Webhooks => include_str!("../../../../deploy/examples/jobs/webhooks.yaml"),
        Job::TableChanges => include_str!("../../../../deploy/examples/jobs/table-changes.yaml"),
    }
}

fn database_block(database: Database) -> Option<&'static str> {
    match database {
        Database::Sqlite => None,
        Database::Postgres => Some(include_str!("blocks/postgres.yaml")),
        Database::Mysql => Some(include_str!("blocks/mysql.yaml")),
        Database::Sqlserver => Some(include_str!("blocks/sqlserver.yaml")),
    }
}

fn destination_block(destination: Destination) -> Option<&'static str> {
    match destination {
        Destination::Http => None,
        Destination::Kafka => Some(include_str!("blocks/kafka.yaml")),
        Destination::Rabbitmq => Some(include_str!("blocks/rabbitmq.yaml")),
        Destination::Nats => Some(include_str!("blocks/nats.yaml")),
        Destination::Sqs => Some(include_str!("blocks/sqs.yaml")),
        Destination::Sns => Some(include_str!("blocks/sns.yaml")),
        Destination::Pubsub => Some(include_str!("blocks/pubsub.yaml")),
    }
}

/// The environment variables that the templates read, each with an example of its value.
pub fn variables(choices: &Choices) -> Vec<(&'static str, &'static str)> {
    let mut variables = match choices.database {
        Database::Sqlite => Vec::new(),
        Database::Postgres => vec![("DATABASE_URL", "postgres://USER:PASSWORD@HOST:5432/DATABASE")],
        Database::Mysql => vec![("DATABASE_URL", "mysql://USER:PASSWORD@HOST:3306/DATABASE")],
        Database::Sqlserver => vec![("DATABASE_URL", "sqlserver://USER:PASSWORD@HOST:1433/DATABASE")],
    };
    if choices.job == Job::Webhooks {
        variables.push(("STRIPE_WEBHOOK_SECRET", "whsec_SECRET"));
    }
    if choices.destination == Destination::Rabbitmq {
        variables.push(("RABBITMQ_PASSWORD", "PASSWORD"));
    }
    variables
}

/// The text of the file.
pub fn manifests(choices: &Choices) -> String {
    let documents = example(choices.job).split(SEPARATOR).map(|document| {
        let document = if document.contains("\nkind: Destination") {
            replace_block(document, "  http:", destination_block(choices.destination))
        } else {
            replace_block(document, "  database:", database_block(choices.database))
        };
        // Editors look for this comment in each document.
        document.replacen("apiVersion:", &format!("# yaml-language-server: $schema={SCHEMA_FILE}\napiVersion:"), 1)
    });
    let mut text = documents.collect::<Vec<_>>().join(SEPARATOR);
    if choices.target == Target::Cluster {
        text = for_a_cluster(&text, choices);
    }
    // What the user has typed comes last, so that nothing in it is replaced.
    text = text.replace("name: shop}", &format!("name: {}}}", choices.name));
    text = text.replace("path: shop.db", &format!("path: {}.db", choices.name));
    match &choices.address {
        Some(address) => text.replace(&quoted(choices.destination.template_address()), &quoted(address.as_str())),
        None => text,
    }
}

/// What `queuebox check` says about the manifests.
pub fn check(choices: &Choices) -> Report {
    let mut loaded = Manifests::default();
    loaded.add_text(&choices.file(), &manifests(choices));
    queuebox_api::check(&loaded, choices.target)
}

/// Takes secrets from a Secret with the name of the Relay, and gives the other objects names of their own.
fn for_a_cluster(text: &str, choices: &Choices) -> String {
    let mut text = text.to_owned();
    for (variable, _) in variables(choices) {
        let reference = format!("{{secretKeyRef: {{name: {}, key: {variable}}}}}", choices.name);
        text = text.replace(&format!("{{env: {variable}}}"), &reference);
    }
    for short in ["receiver", "customers", "stripe"] {
        let name = choices.object_name(short);
        text = text.replace(&format!("{{name: {short}}}"), &format!("{{name: {name}}}"));
        text = text.replace(&format!("[{short}]"), &format!("[{name}]"));
    }
    text
}

/// Replaces the line `key` of a spec, and the lines that are indented below it.
fn replace_block(document: &str, key: &str, block: Option<&str>) -> String {
    let (Some(block), Some((before, after))) = (block, document.split_once(&format!("\n{key}\n"))) else {
        return document.to_owned();
    };
    let rest: String = after.split_inclusive('\n').skip_while(|line| line.starts_with("    ")).collect();
    format!("{before}\n{block}{rest}")
}

/// A string of JSON is also one of YAML.
fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}
