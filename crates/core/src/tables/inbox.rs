//! The inbox (contract 2.2).

use super::{
    Column, Constraint, Definitions, ERROR_MAX, Index, Kind, Purpose, Role, Table, Unique,
    definitions::{
        BYTES, COUNTER, EXACT_TEXT, HEADERS, LONG_TEXT, MYSQL_OPTIONS, PAYLOAD, REQUIRED_EXACT_TEXT, STATE, TEXT, TIME,
        TIME_OF_INSERT, TRACE_PARENT, UUID,
    },
    index::{mysql, postgres, sqlite, sqlserver},
};

/// The messages that Sources have received.
pub const INBOX: Table = Table {
    key: "inbox",
    name: "inbox",
    since: 2,
    columns: COLUMNS,
    constraints: CONSTRAINTS,
    options: Definitions { mysql: MYSQL_OPTIONS, ..Definitions::NONE },
    sqlserver_storage: &[
        "ALTER TABLE {inbox} SET (LOCK_ESCALATION = DISABLE)",
        "CREATE UNIQUE CLUSTERED INDEX cx_inbox ON {inbox} ({i.created_at}, {i.id})",
    ],
    uniques: &[Unique { name: "uq_inbox_id", columns: &["id"] }, IDENTITY],
    indexes: &[
        PUSH_PENDING,
        STATE_CREATED,
        DEAD_CREATED,
        PULL_PENDING,
        PULL_AGGREGATE,
        PULL_BUSY,
        PULL_EXPIRED,
        PULL_BLOCKED,
    ],
};

const COLUMNS: &[Column] = &[
    Column::required("id", 2, ID).added_on_postgres_as("UUID NOT NULL DEFAULT gen_random_uuid()"),
    Column::required("source", 2, PART_OF_IDENTITY).added_on_postgres_as("VARCHAR(255) NOT NULL DEFAULT ''"),
    Column::required("idempotency_key", 2, PART_OF_IDENTITY)
        .added_on_postgres_as("VARCHAR(255) NOT NULL DEFAULT gen_random_uuid()::text"),
    Column::required("aggregate_id", 2, EXACT_TEXT),
    Column::required("event_type", 2, TEXT),
    Column::required("payload", 2, PAYLOAD).added_on_postgres_as("JSONB NOT NULL DEFAULT 'null'"),
    Column::required("headers", 10, HEADERS),
    Column::required("correlation_id", 5, CORRELATION_ID).erased(),
    Column::required("consumption", 6, CONSUMPTION),
    Column::required("state", 2, CHECKED_STATE).added_on_postgres_as(STATE.postgres),
    Column::required("created_at", 2, TIME_OF_INSERT),
    Column::required("processed_at", 2, TIME),
    Column::required("scheduled_at", 6, TIME_OF_INSERT),
    Column::required("attempt", 6, Definitions { postgres: "INT NOT NULL DEFAULT 0", ..COUNTER }),
    Column::required("last_error", 6, LONG_TEXT).read_up_to(ERROR_MAX),
    Column::required("claimed_at", 3, TIME),
    Column::required("lease_expires_at", 6, TIME),
    Column::required("claim_token", 6, UUID),
    Column::required("trace_parent", 12, TRACE_PARENT).erased(),
    Column::required("crashes", 12, COUNTER),
    Column::required("topic", 12, TEXT),
    Column::optional("payload_bytes", 16, Kind::Binary, BYTES).erased(),
    Column::optional("content_type", 16, Kind::Text, TEXT).erased(),
    // The original QueueBox has this column, and supports only these two databases.
    Column::new("updated_at", 0, Role::IfMapped, Definitions { mysql: "", sqlite: "", ..TIME_OF_INSERT }),
];

const ID: Definitions = Definitions {
    postgres: "UUID NOT NULL DEFAULT gen_random_uuid() PRIMARY KEY",
    mysql: "CHAR(36) CHARACTER SET ascii COLLATE ascii_general_ci NOT NULL DEFAULT (UUID()) PRIMARY KEY",
    sqlite: "TEXT COLLATE NOCASE",
    sqlserver: "UNIQUEIDENTIFIER NOT NULL DEFAULT NEWID()",
};

const PART_OF_IDENTITY: Definitions = Definitions { sqlite: "TEXT NOT NULL DEFAULT ''", ..REQUIRED_EXACT_TEXT };

const CORRELATION_ID: Definitions =
    Definitions { postgres: "VARCHAR(128)", mysql: "VARCHAR(128)", sqlite: "TEXT", sqlserver: "NVARCHAR(128)" };

const CONSUMPTION: Definitions = Definitions {
    postgres: "VARCHAR(4) NOT NULL DEFAULT 'push' CHECK ({i.consumption} IN ('push', 'pull'))",
    mysql: "VARCHAR(4) CHARACTER SET ascii COLLATE ascii_bin NOT NULL DEFAULT 'push'",
    sqlite: "TEXT NOT NULL DEFAULT 'push'",
    sqlserver: "VARCHAR(4) NOT NULL DEFAULT 'push'",
};

const CHECKED_STATE: Definitions = Definitions {
    postgres: "VARCHAR(50) NOT NULL DEFAULT 'pending' CHECK ({i.state} IN ('pending', 'processing', 'processed', 'dead'))",
    ..STATE
};

const CONSTRAINTS: &[Constraint] = &[
    Constraint {
        name: Some("pk_inbox"),
        definitions: Definitions { sqlserver: "PRIMARY KEY NONCLUSTERED ({i.id})", ..Definitions::NONE },
    },
    Constraint {
        name: Some(IDENTITY.name),
        definitions: Definitions {
            sqlserver: "UNIQUE NONCLUSTERED ({i.source}, {i.idempotency_key})",
            ..Definitions::everywhere("UNIQUE ({i.source}, {i.idempotency_key})")
        },
    },
    Constraint {
        name: Some("ck_inbox_state"),
        definitions: Definitions {
            mysql: "CHECK ({i.state} IN ('pending', 'processing', 'processed', 'dead'))",
            sqlserver: "CHECK ({i.state} IN (N'pending', N'processing', N'processed', N'dead'))",
            ..Definitions::NONE
        },
    },
    Constraint {
        name: Some("ck_inbox_consumption"),
        definitions: Definitions {
            mysql: "CHECK ({i.consumption} IN ('push', 'pull'))",
            sqlserver: "CHECK ({i.consumption} IN ('push', 'pull'))",
            ..Definitions::NONE
        },
    },
];

/// A message that a Source receives again is recognized by these columns.
pub const IDENTITY: Unique = Unique { name: "uq_inbox_source_idempotency", columns: &["source", "idempotency_key"] };

/// Workers find the messages to forward with this index.
pub const PUSH_PENDING: Index = Index {
    name: "idx_inbox_push_pending",
    purpose: Purpose::Workers { column: "scheduled_at", state: Some("pending") },
    forms: &[
        postgres(
            14,
            "({i.scheduled_at}, {i.created_at}, {i.id}) WHERE {i.consumption} = 'push' AND {i.state} = 'pending'",
        ),
        mysql(14, "({i.consumption}, {i.state}, {i.scheduled_at}, {i.created_at}, {i.id})"),
        sqlite(
            14,
            "({i.scheduled_at}, {i.created_at}, {i.id}) WHERE {i.consumption} = 'push' AND {i.state} = 'pending'",
        ),
        sqlserver(
            14,
            "({i.scheduled_at}, {i.created_at}, {i.id}) WHERE {i.consumption} = 'push' AND {i.state} = N'pending'",
        ),
    ],
};

const STATE_CREATED: Index = Index {
    name: "idx_inbox_state_created",
    purpose: Purpose::Workers { column: "state", state: None },
    forms: &[
        postgres(14, "({i.state}, {i.created_at})"),
        mysql(14, "({i.state}, {i.created_at})"),
        sqlite(14, "({i.state}, {i.created_at})"),
        sqlserver(14, "({i.state}, {i.created_at})"),
    ],
};

const DEAD_CREATED: Index = Index {
    name: "idx_inbox_dead_created",
    purpose: Purpose::Workers { column: "state", state: Some("dead") },
    forms: &[sqlite(15, "({i.state}, {i.created_at}, {i.id}) WHERE {i.state} = 'dead'")],
};

const PULL_PENDING: Index = Index {
    name: "idx_inbox_pull_pending",
    purpose: Purpose::PullClients { after_source: "scheduled_at", state: "pending" },
    forms: &[
        postgres(
            14,
            "({i.source}, {i.scheduled_at}, {i.created_at}, {i.id}) \
             WHERE {i.consumption} = 'pull' AND {i.state} = 'pending'",
        ),
        mysql(14, "({i.source}, {i.consumption}, {i.state}, {i.scheduled_at}, {i.created_at}, {i.id})"),
        sqlite(
            14,
            "({i.source}, {i.scheduled_at}, {i.created_at}, {i.id}) \
             WHERE {i.consumption} = 'pull' AND {i.state} = 'pending'",
        ),
        sqlserver(
            14,
            "({i.source}, {i.scheduled_at}, {i.created_at}, {i.id}) \
             WHERE {i.consumption} = 'pull' AND {i.state} = N'pending'",
        ),
    ],
};

const PULL_AGGREGATE: Index = Index {
    name: "idx_inbox_pull_aggregate",
    purpose: Purpose::PullClients { after_source: "hashtextextended", state: "pending" },
    forms: &[
        postgres(
            17,
            "({i.source}, hashtextextended(coalesce({i.aggregate_id}, {i.id}::text), 0), {i.scheduled_at}, \
             {i.created_at}, {i.id}) INCLUDE ({i.aggregate_id}) WHERE {i.consumption} = 'pull' AND {i.state} = 'pending'",
        ),
        sqlite(
            17,
            "({i.source}, {i.aggregate_id}, {i.scheduled_at}, {i.created_at}, {i.id}) \
             WHERE {i.consumption} = 'pull' AND {i.state} = 'pending'",
        ),
        sqlserver(
            17,
            "({i.source}, {i.aggregate_id}, {i.scheduled_at}, {i.created_at}, {i.id}) \
             WHERE {i.consumption} = 'pull' AND {i.state} = N'pending'",
        ),
    ],
};

const PULL_BUSY: Index = Index {
    name: "idx_inbox_pull_busy",
    purpose: Purpose::PullClients { after_source: "aggregate_id", state: "processing" },
    forms: &[
        postgres(
            14,
            "({i.source}, {i.aggregate_id}, {i.lease_expires_at}) \
             WHERE {i.consumption} = 'pull' AND {i.state} = 'processing'",
        ),
        mysql(14, "({i.source}, {i.state}, {i.aggregate_id}, {i.lease_expires_at})"),
        mysql(17, "({i.source}, {i.state}, {i.aggregate_id}, {i.scheduled_at}, {i.created_at}, {i.id})"),
        sqlite(
            14,
            "({i.source}, {i.aggregate_id}, {i.lease_expires_at}) \
             WHERE {i.consumption} = 'pull' AND {i.state} = 'processing'",
        ),
        sqlserver(
            14,
            "({i.source}, {i.aggregate_id}, {i.lease_expires_at}) \
             WHERE {i.consumption} = 'pull' AND {i.state} = N'processing'",
        ),
    ],
};

const PULL_EXPIRED: Index = Index {
    name: "idx_inbox_pull_expired",
    purpose: Purpose::PullClients { after_source: "lease_expires_at", state: "processing" },
    forms: &[
        postgres(14, "({i.source}, {i.lease_expires_at}) WHERE {i.consumption} = 'pull' AND {i.state} = 'processing'"),
        mysql(14, "({i.source}, {i.state}, {i.lease_expires_at})"),
        sqlite(14, "({i.source}, {i.lease_expires_at}) WHERE {i.consumption} = 'pull' AND {i.state} = 'processing'"),
        sqlserver(
            14,
            "({i.source}, {i.lease_expires_at}) WHERE {i.consumption} = 'pull' AND {i.state} = N'processing'",
        ),
    ],
};

const PULL_BLOCKED: Index = Index {
    name: "idx_inbox_pull_blocked",
    purpose: Purpose::PullClients { after_source: "aggregate_id", state: "dead" },
    forms: &[
        postgres(
            17,
            "({i.source}, {i.aggregate_id}, {i.lease_expires_at}) \
             WHERE {i.consumption} = 'pull' AND {i.state} = 'dead' AND {i.lease_expires_at} IS NOT NULL",
        ),
        sqlite(
            17,
            "({i.source}, {i.aggregate_id}, {i.lease_expires_at}) \
             WHERE {i.consumption} = 'pull' AND {i.state} = 'dead' AND {i.lease_expires_at} IS NOT NULL",
        ),
        sqlserver(
            17,
            "({i.source}, {i.aggregate_id}, {i.lease_expires_at}) \
             WHERE {i.consumption} = 'pull' AND {i.state} = N'dead'",
        ),
    ],
};
