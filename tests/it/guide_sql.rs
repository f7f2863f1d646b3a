//! The SQL of the guides is run as it is written.
//!
//! On PostgreSQL, no superuser runs any of it. The administrator owns the database and may create roles, which is all
//! that managed services allow.

use queuebox_testkit as testkit;
use serde_json::{Value, json};

use crate::{
    brokers::{Broker, BrokerKind},
    support::{Db, Kind, OutboxRow, PATIENCE, World},
};

const ORDERS: &str = "CREATE TABLE orders (id int PRIMARY KEY, status text, total int);
                      INSERT INTO orders VALUES (7, 'new', 30);";

fn pages_in(directory: &str) -> impl Iterator<Item = std::fs::DirEntry> {
    std::fs::read_dir(testkit::workspace_root().join("docs").join(directory)).unwrap().map(Result::unwrap)
}

fn read_page(name: &str) -> String {
    let mut pages = ["guide", "tutorials", "reference"].into_iter().flat_map(pages_in);
    let page = pages.find(|page| page.file_name() == name).unwrap_or_else(|| panic!("no page {name}"));
    std::fs::read_to_string(page.path()).unwrap()
}

/// The blocks of code in this language.
fn blocks(page: &str, language: &str) -> Vec<String> {
    let all = page.split("```").skip(1).step_by(2).filter_map(|block| block.split_once('\n'));
    all.filter(|(info, _)| info.split(' ').next() == Some(language)).map(|(_, code)| code.to_owned()).collect()
}

/// All blocks of SQL. A page that gets another one fails its test, until that runs it too.
fn sql<const N: usize>(page: &str) -> [String; N] {
    blocks(page, "sql").try_into().unwrap()
}

/// The statement in the running text that begins with these words.
fn inline_sql(page: &str, words: &str) -> String {
    let (_, rest) = page.split_once(&format!("`{words}")).unwrap_or_else(|| panic!("the page lacks {words}"));
    format!("{words}{};", rest.split('`').next().unwrap())
}

/// The `spec` of the first manifest.
fn first_spec(page: &str) -> Value {
    let mut manifest: Value = serde_saphyr::from_str(blocks(page, "yaml")[0].split("---").next().unwrap()).unwrap();
    manifest["spec"].take()
}

/// A database on managed PostgreSQL. All tests share the server, so the names of its roles end in `suffix`.
struct Managed {
    world: World,
    suffix: String,
}

impl Managed {
    /// The commands and workers of its world log in as `role`.
    async fn with_login(role: &str) -> Self {
        let (server, suffix) = (testkit::postgres().await, testkit::unique("_"));
        let database = server.fresh_database_name().await;
        let administrator = format!(
            "CREATE ROLE admin{suffix} LOGIN CREATEROLE PASSWORD 'PASSWORD';
             ALTER DATABASE {database} OWNER TO admin{suffix}"
        );
        server.psql(&database, &administrator).await;
        let url = |role| format!("postgres://{role}{suffix}:PASSWORD@127.0.0.1:{}/{database}", server.port());
        let world = World::with(Db::postgres(url("admin")).await, tempfile::tempdir().unwrap()).await;
        Self { world: world.env("DATABASE_URL", &url(role)), suffix }
    }

    /// The role `relay` and its schema, after the first step of the guide for PostgreSQL.
    async fn with_own_schema() -> Self {
        let shop = Self::with_login("relay").await;
        let [role_and_schema, _] = sql(&shop.page("postgresql.md"));
        shop.run("admin", &role_and_schema).await;
        shop.change(|world| world.relay(json!({ "database": { "postgres": { "schema": "queuebox" } } })))
    }

    fn change(self, change: impl FnOnce(World) -> World) -> Self {
        Self { world: change(self.world), ..self }
    }

    /// Adds the Relay of a page, with this database, and its Destination.
    fn with_relay_of(self, page: &str, destination: &str) -> Self {
        let mut relay = first_spec(page);
        relay["database"].as_object_mut().unwrap().remove("postgres");
        let receiver = json!({ "http": { "url": self.world.receiver.url_for("/events") } });
        self.change(|world| world.relay(relay).destination(destination, receiver))
    }

    fn role(&self, name: &str) -> String {
        format!("{name}{}", self.suffix)
    }

    /// A guide with the names that its roles have here.
    fn page(&self, name: &str) -> String {
        let roles = ["relay", "shop_app", "the_user"];
        roles
            .iter()
            .fold(read_page(name), |page, role| page.replace(&format!(" {role}"), &format!(" {}", self.role(role))))
    }

    async fn create_role(&self, name: &str) {
        self.run("admin", &format!("CREATE ROLE {} LOGIN PASSWORD 'PASSWORD'", self.role(name))).await;
    }

    /// Runs a script in `psql`, logged in as `role`.
    async fn try_run(&self, role: &str, script: &str) -> Result<(), String> {
        let url = self.world.db.address.replace(&self.role("admin"), &self.role(role));
        self.world.psql(&format!("\\connect {url}\n{script}")).await
    }

    async fn run(&self, role: &str, script: &str) {
        self.try_run(role, script).await.unwrap_or_else(|error| panic!("{error}\n{script}"));
    }

    /// Runs the first command of a page that contains `words` on the manifests of the world, and returns its output.
    async fn printed(&self, page: &str, words: &str) -> String {
        let (script, terminal) = (blocks(page, "sh").concat(), blocks(page, "console").concat());
        let mut commands = script.lines().chain(terminal.lines().filter_map(|line| line.strip_prefix("$ ")));
        let command = commands.find(|line| line.contains(words)).unwrap_or_else(|| panic!("no {words}"));
        let mut arguments: Vec<&str> = command.split_whitespace().skip(1).take_while(|word| *word != ">").collect();
        let manifests = arguments.iter().position(|word| *word == "-f").unwrap();
        arguments.drain(manifests..manifests + 2);
        self.world.printed(&arguments).await
    }

    async fn expect_order(&self) {
        let requests = self.world.receiver.wait_for(1, PATIENCE).await;
        assert_eq!(requests[0].json(), json!({ "order": 7 }));
        assert_eq!(requests[0].header("x-message-key"), "customer-7");
    }
}

#[test]
fn every_guide_that_sets_up_a_database_has_a_test() {
    let sets_up = |block: &String| ["CREATE ", "ALTER ", "GRANT ", "DROP "].iter().any(|word| block.contains(word));
    let pages = ["guide", "tutorials"].into_iter().flat_map(pages_in);
    let mut names: Vec<String> = pages.map(|page| page.file_name().into_string().unwrap()).collect();
    names.retain(|name| blocks(&read_page(name), "sql").iter().any(sets_up));
    assert!(names.iter().any(|name| name == "postgresql.md"), "{names:?}");
    names.retain(|name| !include_str!("guide_sql.rs").contains(&format!("page(\"{name}\")")));
    // crates/stores/mysql/tests/it/guides.rs runs this one, on MySQL and on MariaDB.
    names.retain(|name| name != "retention.md");
    assert!(names.is_empty(), "run the SQL of these pages in this file: {names:?}");
}

#[tokio::test]
async fn queuebox_is_set_up_and_removed_as_documented_on_postgres() {
    let shop = Managed::with_own_schema().await;
    let page = shop.page("postgresql.md");
    let shop = shop.with_relay_of(&page, "warehouse");
    let worker = shop.world.start().await;
    shop.world.printed(&["doctor"]).await;
    shop.create_role("shop_app").await;
    shop.run("admin", &shop.printed(&page, "--for app").await).await;
    let [_, insert] = sql(&page);
    shop.run("shop_app", &insert).await;
    shop.expect_order().await;
    assert!(worker.process.terminate(PATIENCE).await.success());

    let install = shop.page("install.md");
    let [tables] = sql(&install);
    let (schema, function) = (inline_sql(&install, "SET search_path"), inline_sql(&install, "DROP FUNCTION"));
    // The schema can be dropped only if it is empty.
    shop.run("admin", &format!("{schema} {tables} {function} DROP SCHEMA queuebox")).await;
}

#[tokio::test]
async fn a_migration_tool_creates_the_tables_as_documented_on_postgres() {
    let shop = Managed::with_own_schema().await;
    let shop = shop.change(|world| world.relay(json!({ "database": { "migrate": "Manual" } })));
    let page = shop.page("postgresql.md");
    shop.run("admin", &format!("BEGIN;\n{}\nCOMMIT;", shop.printed(&page, "--offline").await)).await;
    shop.run("admin", &shop.world.printed(&["migrate", "--print-grants", &shop.role("relay")]).await).await;
    shop.world.start().await;
    let [_, insert] = sql(&page);
    shop.run("admin", &insert).await;
    shop.expect_order().await;
    shop.world.finish().await;
}

#[tokio::test]
async fn a_short_lived_user_leaves_the_tables_to_the_lasting_role_on_postgres() {
    let shop = Managed::with_own_schema().await;
    let (user, relay) = (shop.role("the_user"), shop.role("relay"));
    shop.run("admin", &format!("CREATE ROLE {user} LOGIN PASSWORD 'PASSWORD' IN ROLE {relay}")).await;
    shop.run("admin", &inline_sql(&shop.page("postgresql.md"), "ALTER ROLE")).await;
    let url = shop.world.db.address.replace(&shop.role("admin"), &user);
    let world = shop.world.env("DATABASE_URL", &url);
    world.migrate().await;
    let owners = world.db.rows("SELECT DISTINCT tableowner FROM pg_tables WHERE schemaname = 'queuebox'").await;
    assert_eq!(owners, [json!({ "tableowner": relay })]);
}

#[tokio::test]
async fn the_database_for_kubernetes_is_created_as_documented_on_postgres() {
    let shop = Managed::with_login("relay").await;
    let (server, database) = (testkit::postgres().await, testkit::unique("shop_"));
    server.psql("postgres", &format!("ALTER ROLE {} CREATEDB", shop.role("admin"))).await;
    let [role_and_database, insert] = sql(&shop.page("kubernetes.md"));
    shop.run("admin", &role_and_database.replace(" shop ", &format!(" {database} "))).await;
    let url = format!("postgres://{}:PASSWORD@127.0.0.1:{}/{database}", shop.role("relay"), server.port());
    let shop = shop.change(|world| world.env("DATABASE_URL", &url));
    shop.world.start().await;
    shop.run("relay", &format!("\\connect {database}\n{insert}")).await;
    shop.expect_order().await;
    shop.world.finish().await;
}

/// An application that has only the documented permissions publishes and consumes. The tables are in `public`.
#[tokio::test]
async fn publishing_as_documented() {
    let shop = Managed::with_login("relay").await;
    let postgresql = shop.page("postgresql.md");
    let [role_and_schema, _] = sql(&postgresql);
    shop.run("admin", &format!("{role_and_schema} {}", inline_sql(&postgresql, "GRANT CREATE"))).await;
    shop.world.start().await;
    shop.create_role("shop_app").await;
    let [order, reminder, to_publish] = sql(&shop.page("publish.md"));
    let [to_consume] = sql(&shop.page("consume.md"));
    let [received_messages, _, _] = sql(&shop.page("delivery.md"));
    let [no_default_attempts] = sql(&shop.page("migration.md"));
    let orders = format!("{ORDERS} GRANT SELECT, UPDATE ON orders TO {};", shop.role("shop_app"));
    shop.run("admin", &[orders, to_publish, to_consume, received_messages, no_default_attempts].concat()).await;
    shop.run("shop_app", &format!("{order} {reminder} SELECT id FROM inbox FOR UPDATE")).await;
    shop.expect_order().await;
    shop.world.db.wait_states("outbox", &[("pending", 1), ("sent", 1)]).await;
    shop.world.finish().await;
}

/// Debezium's table with the mapping and commands of the reference, an HTTP receiver, and a role that owns nothing.
#[tokio::test]
async fn a_table_of_debezium_is_taken_over_as_documented() {
    let shop = Managed::with_login("relay").await;
    let page = shop.page("own-tables.md");
    let shop = shop.with_relay_of(&page, "receiver");
    let [table, transaction, _] = sql(&read_page("replace-debezium.md"));
    let insert = format!("{};", transaction.split(';').nth(1).unwrap());
    shop.create_role("relay").await;
    shop.run("admin", &format!("{table} {}", insert.repeat(50))).await;
    shop.run("admin", &inline_sql(&page, "GRANT SELECT")).await;
    shop.run("admin", &shop.printed(&page, "queuebox takeover").await).await;
    let findings = shop.world.printed(&["doctor"]).await;
    assert!(findings.contains("all polls use an index") && !findings.contains("deleted rows"), "{findings}");

    let world = shop.world;
    world.start().await;
    world.db.execute(&format!("{} {insert}", insert.replace("'{\"order\": 7}'", "NULL"))).await;
    world.db.wait_states("outboxevent", &[("sent", 51), ("dead", 1)]).await;
    let requests = world.receiver.requests();
    assert_eq!(requests.len(), 1, "old rows count as sent");
    assert_eq!((requests[0].header("x-topic"), requests[0].header("x-message-key")), ("OrderCreated", "7"));
    assert_eq!(requests[0].json(), json!({ "order": 7 }));
    assert_eq!(requests[0].header("id"), requests[0].header("x-message-id"));
    world.finish().await;
}

#[tokio::test]
async fn takeover_names_the_rights_that_it_needs_in_another_schema_on_postgres() {
    let database = json!({ "migrate": "Manual", "outboxTableName": "published", "postgres": { "schema": "cap" } });
    let shop = Managed::with_login("relay").await.change(|world| world.relay(json!({ "database": database })));
    shop.create_role("relay").await;
    shop.run("admin", "CREATE SCHEMA cap CREATE TABLE published (topic text, payload text)").await;
    let takeover = ["takeover", "--sent", "none", "--any-order", "--rows-stay"];
    let (is_ok, _, refusal) = shop.world.command(&takeover).await;
    assert!(!is_ok && refusal.contains("as its owner: "), "{refusal}");
    shop.run("admin", refusal.split_once("as its owner: ").unwrap().1).await;
    shop.run("admin", &shop.world.printed(&takeover).await).await;
    shop.run("admin", "INSERT INTO cap.published VALUES ('t', '1')").await;
    shop.world.start().await;
    shop.world.receiver.wait_for(1, PATIENCE).await;
    shop.world.finish().await;
}

/// The expected keys are what `JsonConverter` of Kafka Connect 4.1 writes. Equal bytes have the same partition.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn keys_keep_the_form_of_the_json_converter_as_documented_on_kafka() {
    let page = read_page("replace-debezium.md");
    let templates = page.split("`keyTemplate: '").skip(1).map(|rest| rest.split_once("'`").unwrap().0);
    let mut keys = Vec::new();
    for template in templates {
        let line = Broker::shared(BrokerKind::Kafka).await.line().await;
        let mut destination = line.as_destination();
        destination["kafka"]["keyTemplate"] = template.into();
        let world = World::on(Kind::Sqlite).await.destination("out", destination).routes(&[("**", &["out"])]);
        world.start().await;
        world.db.insert(OutboxRow::new("order", 1).key("7")).await;
        keys.extend(line.wait_arrived("the record", |arrived| !arrived.is_empty()).await.remove(0).key);
        world.finish().await;
    }
    assert_eq!(keys, [r#""7""#, r#"{"schema":{"type":"string","optional":false},"payload":"7"}"#]);
}

/// First with the printed table, and then with a view of the application's own.
#[tokio::test]
async fn endpoints_are_set_up_as_documented_on_postgres() {
    let shop = Managed::with_own_schema().await;
    let page = shop.page("customer-webhooks.md");
    let trial = json!({ "http": { "endpointsFrom": { "allowHttp": true, "allowPrivateAddresses": true } } });
    let shop = shop.change(|world| world.destination("customers", first_spec(&page)).destination("customers", trial));
    let shop = shop.change(|world| world.routes(&[("**", &["customers"])]));
    let [test_event, delivery_log, view] = sql(&page);
    let test_event = test_event.replace("outbox", "queuebox.outbox");
    let row = |path| format!("'42', 'acme', '{}', 'whsec_{}'", shop.world.receiver.url_for(path), "a2V5".repeat(8));

    shop.world.migrate().await;
    shop.run("admin", &shop.printed(&page, "generate endpoints").await).await;
    let endpoint =
        format!("INSERT INTO queuebox.webhook_endpoints (id, tenant, url, secret) VALUES ({});", row("/table"));
    shop.run("admin", &format!("{endpoint} {test_event}")).await;
    let worker = shop.world.start().await;
    assert_eq!(shop.world.receiver.wait_for(1, PATIENCE).await[0].path(), "/table");
    assert!(worker.process.terminate(PATIENCE).await.success());

    let own_table = format!(
        "DROP TABLE queuebox.webhook_endpoints;
         CREATE TABLE webhooks (id text PRIMARY KEY, account_id text, url text, secret text, events text,
                                active boolean DEFAULT true, updated_at timestamptz);
         INSERT INTO webhooks VALUES ({});",
        row("/view")
    );
    shop.run("admin", &format!("{own_table} {view} {test_event}")).await;
    shop.world.printed(&["doctor"]).await;
    shop.world.start().await;
    assert_eq!(shop.world.receiver.wait_for(2, PATIENCE).await[1].path(), "/view");
    let log = delivery_log.split(';').next().unwrap().replace("outbox", "queuebox.outbox");
    assert_eq!(shop.world.db.rows(&log).await.len(), 2);
    shop.world.finish().await;
}

#[tokio::test]
async fn changes_of_a_table_are_published_as_documented_on_postgres() {
    let shop = Managed::with_login("admin").await;
    let page = shop.page("table-changes.md");
    let ports =
        format!("spec:\n  http: {{port: {}, managementPort: {}}}\n", testkit::free_port(), testkit::free_port());
    let manifests = blocks(&page, "yaml").remove(0).replace("8099", &shop.world.receiver.port().to_string());
    std::fs::write(shop.world.folder().join("shop.yaml"), manifests.replacen("spec:\n", &ports, 1)).unwrap();
    shop.run("admin", ORDERS).await;
    let program =
        |line: &str| shop.world.program(&line.split(' ').skip(1).take_while(|word| *word != ">").collect::<Vec<_>>());
    let command = |start| page.lines().filter_map(|line| line.strip_prefix("$ ")).find(|it| it.starts_with(start));
    let [migrate, trigger, run] =
        ["queuebox migrate", "queuebox trigger", "queuebox run"].map(|start| command(start).unwrap());
    assert!(program(migrate).run(PATIENCE).await.0.success());
    let (_, script, log) = program(trigger).run(PATIENCE).await;
    // The server of the tests allows two-phase commits, which is not the default.
    assert!(log.lines().all(|line| line.contains("max_prepared_transactions")), "{log}");
    shop.run("admin", &script).await;
    let _worker = program(run).spawn();
    let update = page.split('"').find(|text| text.starts_with("UPDATE orders SET status")).unwrap();
    shop.run("admin", update).await;
    // The first request is that of the existing row.
    let request = shop.world.receiver.wait_for(2, PATIENCE).await.remove(1);
    assert_eq!((request.header("x-topic"), request.header("x-message-key")), ("orders.updated", "orders:7"));
    assert_eq!(request.json(), serde_json::from_str::<Value>(&blocks(&page, "json")[0]).unwrap());
}

#[tokio::test]
async fn an_administrator_publishes_the_table_of_another_role_as_the_script_says_on_postgres() {
    let shop = Managed::with_own_schema().await;
    let owner = shop.role("shop_app");
    shop.world.migrate().await;
    shop.create_role("shop_app").await;
    shop.run("admin", &format!("GRANT CREATE ON SCHEMA public TO {owner}")).await;
    shop.run("shop_app", ORDERS).await;
    shop.run("admin", &shop.world.printed(&["migrate", "--print-grants", &owner, "--for", "app"]).await).await;

    let script = shop.world.printed(&["trigger", "orders", "--columns=status", "--existing-rows"]).await;
    let refusal = shop.try_run("admin", &script).await.unwrap_err();
    assert!(refusal.contains("permission denied"), "{refusal}");
    shop.run("admin", &inline_sql(&script, "GRANT").replace("the_owner", &owner)).await;
    shop.run("admin", &script).await;

    // The trigger belongs to the owner, so it needs none of the administrator's rights.
    shop.run("admin", &format!("REVOKE {owner}, {} FROM CURRENT_USER", shop.role("relay"))).await;
    shop.run("shop_app", "UPDATE orders SET status = 'paid'").await;
    shop.world.start().await;
    let requests = shop.world.receiver.wait_for(2, PATIENCE).await;
    assert_eq!([requests[0].header("x-topic"), requests[1].header("x-topic")], ["orders.created", "orders.updated"]);
    assert!(shop.world.printed(&["trigger", "--list"]).await.contains("orders: Publishing"));
    shop.world.finish().await;
}

/// The reference names this limit, which Supabase's `auth.users` meets.
#[tokio::test]
async fn a_table_is_not_published_without_the_right_to_create_in_its_schema_on_postgres() {
    let shop = Managed::with_own_schema().await;
    let relay = shop.role("relay");
    shop.world.migrate().await;
    let table = format!(
        "CREATE SCHEMA auth;
         CREATE TABLE auth.users (id int PRIMARY KEY, email text);
         GRANT USAGE ON SCHEMA auth TO {relay};
         GRANT ALL ON auth.users TO {relay};"
    );
    shop.run("admin", &table).await;
    let script = shop.world.printed(&["trigger", "auth.users", "--columns=email"]).await;
    let refusal = shop.try_run("relay", &script).await.unwrap_err();
    assert!(refusal.contains("permission denied for schema auth"), "{refusal}");
    assert!(shop.world.printed(&["trigger", "--list"]).await.contains("Found no triggers"));
}

/// An application publishes on MySQL, with the user and the rights of its page.
#[tokio::test]
async fn publishing_as_documented_on_mysql() {
    // The tests of the store run the query for the costs.
    let [relay, order, grant] = sql(&read_page("mysql.md"));
    let [both_forms, _costs] = sql(&read_page("databases.md"));
    let server = testkit::mysql().await;
    let shop = server.fresh_database_name().await;
    let name = format!("{shop}_queuebox");
    let (owner, app) = (testkit::unique("relay"), testkit::unique("shop_app"));
    let ours = |text: &str| {
        let text = text.replace("queuebox.", "@.").replace("queuebox;", "@;");
        text.replace("shop_app", &app).replace("relay", &owner).replace('@', &name)
    };
    server.sql(&shop, &ours(&relay)).await;
    let orders = "CREATE TABLE orders (id BIGINT PRIMARY KEY, status TEXT); INSERT INTO orders VALUES (7, 'new');";
    server.sql(&shop, &format!("{orders} CREATE USER {app}; GRANT SELECT, UPDATE ON {shop}.orders TO {app};")).await;

    let folder = tempfile::Builder::new().prefix("queuebox-world-").tempdir().unwrap();
    let world = World::with(Db::mysql(server.url_of(&name)).await, folder).await;
    let world = world.env("DATABASE_URL", &format!("mysql://{owner}:PASSWORD@127.0.0.1:{}/{name}", server.port()));
    world.start().await;
    server.sql(&name, &ours(&grant)).await;
    let application = Db::mysql(format!("mysql://{app}@127.0.0.1:{}/{shop}", server.port())).await;
    application.execute(&ours(&order)).await;
    let requests = world.receiver.wait_for(1, PATIENCE).await;
    assert_eq!(requests[0].json(), json!({ "order": 7 }));
    assert_eq!(requests[0].header("x-message-key"), "customer-7");

    // As Django and SQLAlchemy write a UUID.
    let insert =
        |id: &str| format!("INSERT INTO {name}.outbox (id, topic, payload) VALUES ('{id}', 'order.paid', '1')");
    application.execute(&insert("0f8fad5bd9cb469fa16570867728950e")).await;
    let requests = world.receiver.wait_for(2, PATIENCE).await;
    assert_eq!(requests[1].header("x-message-id"), "0f8fad5b-d9cb-469f-a165-70867728950e");
    server.sql(&name, &ours(&both_forms)).await;
    for repeated_or_invalid in ["0f8fad5b-d9cb-469f-a165-70867728950e", "zf8fad5bd9cb469fa16570867728950e"] {
        assert!(application.try_execute(&insert(repeated_or_invalid)).await.is_err());
    }
    application.execute(&ours(&order)).await;
    world.receiver.wait_for(3, PATIENCE).await;
    assert_eq!(application.rows(&format!("SELECT id FROM {name}.outbox")).await.len(), 3);
    world.finish().await;
    server.sql("information_schema", &format!("DROP USER {owner}, {app}; DROP DATABASE {name}")).await;
}

/// The same on SQL Server, as the user of the test server: Babelfish gives nobody else the right to make tables.
#[tokio::test]
#[ignore = "needs QUEUEBOX_TEST_SQLSERVER_URL"]
async fn publishing_as_documented_on_sqlserver() {
    let [_, order, _] = sql(&read_page("sqlserver.md"));
    let server = testkit::sqlserver().await;
    let name = server.fresh_database_name().await;
    let orders =
        "CREATE TABLE orders (id BIGINT PRIMARY KEY, status NVARCHAR(20)); INSERT INTO orders VALUES (7, N'new')";
    server.sql(&name, orders).await;
    server.sql(&name, "CREATE SCHEMA queuebox").await;
    let folder = tempfile::Builder::new().prefix("queuebox-world-").tempdir().unwrap();
    let world = World::with(Db::sqlserver(server.url_of(&name)).await, folder).await;
    let world = world.relay(json!({ "database": { "sqlserver": { "schema": "queuebox" } } }));
    world.start().await;
    server.sql(&name, &order).await;
    let requests = world.receiver.wait_for(1, PATIENCE).await;
    assert_eq!(requests[0].json(), json!({ "order": 7 }));
    assert_eq!(requests[0].header("x-message-key"), "customer-7");
    world.finish().await;
}
