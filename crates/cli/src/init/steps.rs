//! The commands that `queuebox init` prints. They lead from the manifests to a first delivered message.

use std::fmt;

use queuebox_api::Target;

use super::{
    choices::{Address, Choices, Database, Destination, Job},
    templates,
};

/// A sentence, and the commands that it introduces.
pub struct Step {
    purpose: String,
    commands: Vec<String>,
}

impl Step {
    fn new(purpose: impl Into<String>, commands: impl IntoIterator<Item = String>) -> Self {
        Self { purpose: purpose.into(), commands: commands.into_iter().collect() }
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.purpose)?;
        self.commands.iter().try_for_each(|command| write!(f, "\n  {command}"))
    }
}

/// The steps in their order.
pub fn of(choices: &Choices) -> Vec<Step> {
    let mut steps = Vec::from_iter(prepare_destination(choices));
    steps.extend(set_variables(choices));
    match choices.target {
        Target::Local => {
            steps.extend(prepare_database(choices));
            steps.extend(allow_this_machine(choices));
            steps.push(start_locally(choices));
        }
        // The plugin needs the Relay to reach the database, and workers need the table of endpoints to become ready.
        Target::Cluster => {
            steps.push(start_in_cluster(choices));
            steps.extend(prepare_database(choices));
            // The Relay alone is still ready right after a change of a Source or Destination.
            let wait = format!("kubectl wait -f {} --for=condition=Ready --timeout=2m", choices.file());
            steps.push(Step::new("Wait for the workers, also after each later change:", [wait]));
        }
    }
    steps.push(first_message(choices));
    steps
}

fn prepare_destination(choices: &Choices) -> Option<Step> {
    let file = choices.file();
    let replace = match &choices.address {
        Some(Address::Example(address)) => Some(format!("In {file}, replace {address} with your own address.")),
        _ => None,
    };
    let create = match choices.destination {
        Destination::Kafka => Some("Create the topic \"events\" in Kafka."),
        Destination::Rabbitmq => {
            Some("Create the topic exchange \"events\" in RabbitMQ, and bind a queue to it with \"#\".")
        }
        Destination::Nats => Some("Create a stream for the subjects \"events.>\" in NATS."),
        Destination::Http | Destination::Sqs | Destination::Sns | Destination::Pubsub => None,
    };
    let sentences: Vec<&str> = replace.as_deref().into_iter().chain(create).collect();
    (!sentences.is_empty()).then(|| Step::new(sentences.join("\n"), []))
}

fn set_variables(choices: &Choices) -> Option<Step> {
    let variables = templates::variables(choices);
    let purpose = match choices.target {
        Target::Local => format!("In each terminal that uses {}, set your own values:", choices.file()),
        Target::Cluster => "Set your own values. The pods must be able to reach the database:".to_owned(),
    };
    let exports = variables.iter().map(|(name, example)| format!("export {name}='{example}'"));
    (!variables.is_empty()).then(|| Step::new(purpose, exports))
}

fn prepare_database(choices: &Choices) -> Option<Step> {
    let (migrate, client) = (command(choices, "migrate", ""), sql_client(choices));
    match choices.job {
        Job::Events | Job::Webhooks => None,
        Job::CustomerWebhooks => {
            let url = match choices.target {
                Target::Local => "http://127.0.0.1:8099/acme",
                Target::Cluster => "https://HOST/PATH",
            };
            let secret = "whsec_$(head -c 24 /dev/urandom | base64)";
            let endpoint = format!(
                "INSERT INTO webhook_endpoints (id, tenant, url, secret) VALUES ('1', 'acme', '{url}', '{secret}')"
            );
            let table = format!("{} | {client}", command(choices, "generate endpoints", ""));
            let purpose = "Create the tables, and add an endpoint of the customer acme:";
            Some(Step::new(purpose, [migrate, table, sql(choices, &endpoint)]))
        }
        // A name of its own keeps the sample row out of a real table.
        Job::TableChanges => {
            let table = sql(choices, "CREATE TABLE sample_orders (id INTEGER PRIMARY KEY, status VARCHAR(20))");
            let trigger = format!("{} | {client}", command(choices, "trigger", "sample_orders --columns status"));
            let purpose =
                "Create the outbox, and publish a sample table. For your own, change the table and the columns:";
            Some(Step::new(purpose, [migrate, table, trigger]))
        }
    }
}

/// The manifests for a trial in which this machine plays the customers. Those that `init` writes never call it.
fn trial_file(choices: &Choices) -> Option<String> {
    (choices.job == Job::CustomerWebhooks).then(|| format!("trial-{}", choices.file()))
}

fn allow_this_machine(choices: &Choices) -> Option<Step> {
    let purpose = "QueueBox calls no private address. For this trial alone, make a copy that may call this machine:";
    let lines = r"      allowHttp: true\n      allowPrivateAddresses: true";
    let copy = format!("awk '1; /endpointsFrom:/ {{print \"{lines}\"}}' {} > {}", choices.file(), trial_file(choices)?);
    Some(Step::new(purpose, [copy]))
}

fn start_locally(choices: &Choices) -> Step {
    let run = format!("queuebox run -f {}", trial_file(choices).unwrap_or_else(|| choices.file()));
    if choices.address.as_ref().is_none_or(|address| address.as_str().starts_with("http://127.0.0.1:8099")) {
        Step::new("Start a receiver and QueueBox, each in a terminal of its own:", ["queuebox listen".to_owned(), run])
    } else {
        Step::new("Start QueueBox in a terminal of its own:", [run])
    }
}

fn start_in_cluster(choices: &Choices) -> Step {
    let name = &choices.name;
    let variables = templates::variables(choices);
    let values: String = variables.iter().map(|(key, _)| format!(" --from-literal={key}=\"${key}\"")).collect();
    Step::new(
        "With the operator and the kubectl plugin installed, start QueueBox:",
        [format!("kubectl create secret generic {name}{values}"), format!("kubectl apply -f {}", choices.file())],
    )
}

fn first_message(choices: &Choices) -> Step {
    let send = |arguments: &str| command(choices, "send", arguments);
    let (purpose, command) = match choices.job {
        Job::Events => ("Send a message:", send(r#"order.created --key customer-7 --payload '{"order":7}'"#)),
        Job::CustomerWebhooks => {
            ("Send a message to acme:", send(r#"order.paid --header tenant=acme --payload '{"order":7}'"#))
        }
        Job::Webhooks => {
            ("Send a webhook, signed as Stripe does:", send(&format!("--source {}", choices.object_name("stripe"))))
        }
        Job::TableChanges => ("Change the table:", sql(choices, "INSERT INTO sample_orders VALUES (7, 'paid')")),
    };
    Step::new(purpose, [command])
}

/// A command on the Relay, for the program or for the kubectl plugin.
fn command(choices: &Choices, verb: &str, arguments: &str) -> String {
    let line = match choices.target {
        Target::Local => format!("queuebox {verb} -f {} {arguments}", choices.file()),
        Target::Cluster => format!("kubectl queuebox {verb} {} {arguments}", choices.name),
    };
    line.trim_end().to_owned()
}

fn sql(choices: &Choices, statement: &str) -> String {
    format!("echo \"{statement};\" | {}", sql_client(choices))
}

/// The database's own client, which runs the SQL on its standard input and stops at an error.
fn sql_client(choices: &Choices) -> String {
    match choices.database {
        // Only one process can write to the file at a time, so the client must wait for a worker.
        Database::Sqlite => format!("sqlite3 -bail -cmd '.timeout 5000' {}.db", choices.name),
        Database::Postgres => r#"psql -v ON_ERROR_STOP=1 "$DATABASE_URL""#.to_owned(),
        Database::Mysql => "mysql -h HOST -u USER -p DATABASE".to_owned(),
        Database::Sqlserver => "sqlcmd -S HOST -U USER -d DATABASE -b -i /dev/stdin".to_owned(),
    }
}
