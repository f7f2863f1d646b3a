//! What users choose for `queuebox init`, and which choices fit together.

use std::io::BufRead;

use clap::ValueEnum;
use queuebox_api::Target;

use super::{Options, questions::Questions, templates};
use crate::manifests::WrongUsage;

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Job {
    /// Events to your services.
    Events,
    /// Webhooks to your customers.
    CustomerWebhooks,
    /// Webhooks from others, such as Stripe.
    Webhooks,
    /// Changes of a table.
    TableChanges,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Database {
    /// A SQLite file, which needs no server.
    Sqlite,
    /// PostgreSQL.
    #[value(alias = "postgresql")]
    Postgres,
    /// MySQL or MariaDB.
    #[value(alias = "mariadb")]
    Mysql,
    /// SQL Server (experimental).
    Sqlserver,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Destination {
    /// An HTTP endpoint, such as `queuebox listen`.
    Http,
    /// A Kafka topic.
    Kafka,
    /// A RabbitMQ exchange.
    Rabbitmq,
    /// A NATS JetStream stream.
    Nats,
    /// An Amazon SQS queue.
    Sqs,
    /// An Amazon SNS topic.
    Sns,
    /// A Google Cloud Pub/Sub topic.
    Pubsub,
}

impl Destination {
    /// The address in its template.
    pub fn template_address(self) -> &'static str {
        match self {
            Self::Http => "http://127.0.0.1:8099/events",
            Self::Kafka => "127.0.0.1:9092",
            Self::Rabbitmq => "amqp://127.0.0.1:5672",
            Self::Nats => "nats://127.0.0.1:4222",
            Self::Sqs => "https://sqs.eu-west-1.amazonaws.com/123456789012/events.fifo",
            Self::Sns => "arn:aws:sns:eu-west-1:123456789012:events.fifo",
            Self::Pubsub => "projects/my-project/topics/events",
        }
    }

    fn default_address(self, target: Target) -> Address {
        let address = self.template_address();
        match (self, target) {
            (Self::Sqs | Self::Sns | Self::Pubsub, _) => Address::Example(address.to_owned()),
            (_, Target::Local) => Address::Real(address.to_owned()),
            (Self::Http, Target::Cluster) => Address::Example("https://receiver.example/events".to_owned()),
            (_, Target::Cluster) => Address::Example(address.replace("127.0.0.1", "broker.example")),
        }
    }
}

/// Where the destination is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Address {
    Real(String),
    /// The user must replace it.
    Example(String),
}

impl Address {
    pub fn as_str(&self) -> &str {
        let (Self::Real(text) | Self::Example(text)) = self;
        text
    }
}

/// Choices that fit together.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Choices {
    pub name: String,
    pub job: Job,
    pub database: Database,
    pub destination: Destination,
    /// `None` for customers' endpoints, whose addresses are in a table.
    pub address: Option<Address>,
    pub target: Target,
}

impl Choices {
    /// Takes what the options say, and asks for the rest. Only what fits the options is offered.
    pub fn of(options: &Options, questions: &mut Questions<impl BufRead>) -> anyhow::Result<Self> {
        let target = if options.kubernetes { Target::Cluster } else { Target::Local };
        let conflict = |job, database| conflict(options, job, database);
        if let Some(conflict) = conflict(options.job, options.database) {
            return Err(WrongUsage(conflict.to_owned()).into());
        }
        let job = match options.job {
            Some(job) => job,
            None => questions.choose("What is the job?", |job| conflict(Some(job), options.database).is_none())?,
        };
        let database = match options.database {
            Some(database) => database,
            None => questions.choose("Which database?", |database| conflict(Some(job), Some(database)).is_none())?,
        };
        let name = options.name.clone();
        if job == Job::CustomerWebhooks {
            return Ok(Self { name, job, database, destination: Destination::Http, address: None, target });
        }
        let destination = match options.destination {
            Some(destination) => destination,
            None => questions.choose("Where do messages go?", |_| true)?,
        };
        let default = destination.default_address(target);
        let choices = Self { name, job, database, destination, address: Some(default.clone()), target };
        let with_address = |text: &str| choices.with_address(text);
        let chosen = match &options.url {
            Some(url) => Some(with_address(url).map_err(|problem| WrongUsage(format!("--url: {problem}")))?),
            None => questions.ask("Its address", default.as_str(), with_address)?,
        };
        Ok(chosen.unwrap_or(choices))
    }

    /// The same choices with an address that the user has typed.
    fn with_address(&self, text: &str) -> Result<Self, String> {
        // These may be credentials, which belong neither into a file nor into an error.
        if text.contains(['@', '?']) {
            return Err("must not contain a login or a query; add those to the manifest from a secret".to_owned());
        }
        if text.contains(|it: char| it.is_whitespace() || it.is_control()) {
            return Err("must not contain spaces or control characters".to_owned());
        }
        if self.destination == Destination::Kafka && text.contains("://") {
            return Err("must be HOST:PORT, without a scheme".to_owned());
        }
        let choices = Self { address: Some(Address::Real(text.to_owned())), ..self.clone() };
        match templates::check(&choices).problems.first() {
            Some(problem) => Err(format!("{}, as in {}", problem.message, self.destination.template_address())),
            None => Ok(choices),
        }
    }

    pub fn file(&self) -> String {
        format!("{}.yaml", self.name)
    }

    /// The name of a Source or Destination. In a namespace, it must not replace that of another Relay.
    pub fn object_name(&self, short: &str) -> String {
        if self.target == Target::Cluster { format!("{}-{short}", self.name) } else { short.to_owned() }
    }
}

/// Why a job and a database don't fit each other or the further options.
fn conflict(options: &Options, job: Option<Job>, database: Option<Database>) -> Option<&'static str> {
    let is_http = options.destination.is_none_or(|destination| destination == Destination::Http);
    match (job, database) {
        (_, Some(Database::Sqlite)) if options.kubernetes => {
            Some("SQLite does not run on Kubernetes; choose another --database")
        }
        (Some(Job::TableChanges), Some(Database::Sqlserver)) => {
            Some("the job table-changes is not supported on SQL Server; choose another --job or --database")
        }
        (Some(Job::CustomerWebhooks), _) if !is_http || options.url.is_some() => {
            Some("the job customer-webhooks sends over HTTP to the URLs in a table; remove --destination and --url")
        }
        _ => None,
    }
}

/// Reads the name of the Relay, which is also part of file names and of the printed commands.
pub fn name(text: &str) -> Result<String, String> {
    if ["true", "false", "null", "yes", "no", "on", "off", "y", "n"].contains(&text) {
        return Err("choose another name, because YAML does not read this one as a string".to_owned());
    }
    let is_valid = text.starts_with(|first: char| first.is_ascii_lowercase());
    let name = crate::manifests::cluster_name(text).ok().filter(|_| is_valid);
    name.ok_or_else(|| "write up to 63 lower-case letters, digits and hyphens, and begin with a letter".to_owned())
}
