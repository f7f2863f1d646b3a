//! The tables that all Relays of a schema share (contract 2.7). Their names are fixed.

use super::{
    Column, Constraint, Definitions, Kind, Table,
    definitions::{EXACT_TEXT, LONG_TEXT, MYSQL_OPTIONS, REQUIRED_EXACT_TEXT, REQUIRED_TEXT, REQUIRED_TIME},
};

/// The workers and their leases.
pub const WORKER: Table = Table {
    key: "worker",
    name: "queuebox_worker",
    since: 14,
    columns: &[
        Column::required("worker", 14, WORKER_NAME),
        Column::required("token", 14, TOKEN),
        Column::required("relay_uid", 14, REQUIRED_EXACT_TEXT),
        Column::required("config", 14, REQUIRED_EXACT_TEXT),
        Column::required("lane_hash", 14, REQUIRED_EXACT_TEXT),
        Column::required("idle", 14, IDLE),
        Column::required("lease_expires_at", 14, REQUIRED_TIME),
        Column::optional("health", 18, Kind::LongText, LONG_TEXT),
    ],
    constraints: &[],
    options: Definitions { postgres: "WITH (fillfactor = 20)", mysql: MYSQL_OPTIONS, ..Definitions::NONE },
    sqlserver_storage: &[],
    uniques: &[],
    indexes: &[],
};

const WORKER_NAME: Definitions = Definitions {
    postgres: "VARCHAR(255) NOT NULL PRIMARY KEY",
    mysql: "VARCHAR(255) NOT NULL PRIMARY KEY",
    sqlite: "TEXT NOT NULL PRIMARY KEY",
    sqlserver: "NVARCHAR(255) COLLATE Latin1_General_100_BIN2 NOT NULL PRIMARY KEY",
};

const TOKEN: Definitions = Definitions {
    postgres: "UUID NOT NULL",
    mysql: "CHAR(36) CHARACTER SET ascii COLLATE ascii_general_ci NOT NULL",
    sqlite: "TEXT NOT NULL",
    sqlserver: "UNIQUEIDENTIFIER NOT NULL",
};

const IDLE: Definitions = Definitions {
    postgres: "BOOLEAN NOT NULL DEFAULT FALSE",
    mysql: "BOOLEAN NOT NULL DEFAULT FALSE",
    sqlite: "INTEGER NOT NULL DEFAULT 0",
    sqlserver: "BIT NOT NULL DEFAULT 0",
};

/// The owner of each lane.
pub const LANE: Table = Table {
    key: "lane",
    name: "queuebox_lane",
    since: 14,
    columns: &[
        Column::required("scope", 14, REQUIRED_EXACT_TEXT),
        Column::required("lane", 14, LANE_NUMBER),
        Column::required("worker", 14, EXACT_TEXT),
        Column::required("term", 14, TERM),
    ],
    constraints: &[
        Constraint { name: None, definitions: Definitions::everywhere("PRIMARY KEY (scope, lane)") },
        LANE_RANGE,
    ],
    options: Definitions { mysql: MYSQL_OPTIONS, ..Definitions::NONE },
    sqlserver_storage: &[],
    uniques: &[],
    indexes: &[],
};

const LANE_NUMBER: Definitions = Definitions {
    postgres: "INTEGER NOT NULL CHECK (lane BETWEEN 0 AND 63)",
    mysql: "INT NOT NULL",
    sqlite: "INTEGER NOT NULL",
    sqlserver: "INT NOT NULL",
};

const TERM: Definitions =
    Definitions { sqlite: "INTEGER NOT NULL DEFAULT 0", ..Definitions::everywhere("BIGINT NOT NULL DEFAULT 0") };

const LANE_RANGE: Constraint = Constraint {
    name: Some("ck_lane"),
    definitions: Definitions {
        mysql: "CHECK (lane BETWEEN 0 AND 63)",
        sqlserver: "CHECK (lane BETWEEN 0 AND 63)",
        ..Definitions::NONE
    },
};

/// The destinations that users have paused or resumed.
pub const PAUSE: Table = Table {
    key: "pause",
    name: "queuebox_pause",
    since: 14,
    columns: &[
        Column::required("scope", 14, REQUIRED_EXACT_TEXT),
        Column::required("destination", 14, REQUIRED_EXACT_TEXT),
        Column::required("paused", 14, PAUSED),
        Column::required("changed_by", 14, REQUIRED_TEXT),
        Column::required("changed_at", 14, REQUIRED_TIME),
    ],
    constraints: &[ONE_FOR_EACH_DESTINATION],
    options: Definitions { mysql: MYSQL_OPTIONS, ..Definitions::NONE },
    sqlserver_storage: &[],
    uniques: &[],
    indexes: &[],
};

const PAUSED: Definitions = Definitions {
    postgres: "BOOLEAN NOT NULL",
    mysql: "BOOLEAN NOT NULL",
    sqlite: "INTEGER NOT NULL",
    sqlserver: "BIT NOT NULL",
};

const ONE_FOR_EACH_DESTINATION: Constraint =
    Constraint { name: None, definitions: Definitions::everywhere("PRIMARY KEY (scope, destination)") };

/// The endpoints of customers whose attempts fail. Only a Destination with endpoints uses this table.
pub const ENDPOINT: Table = Table {
    key: "endpoint",
    name: "queuebox_endpoint",
    since: 18,
    columns: &[
        Column::required("scope", 18, REQUIRED_EXACT_TEXT),
        Column::required("destination", 18, REQUIRED_EXACT_TEXT),
        Column::required("url_digest", 18, URL_DIGEST),
        Column::required("first_error", 18, REQUIRED_EXACT_TEXT),
        Column::required("failing_since", 18, REQUIRED_TIME),
        Column::required("notice_id", 18, NOTICE_ID),
        Column::required("disable_reason", 18, EXACT_TEXT),
        Column::required("announced", 18, Definitions::everywhere("INTEGER NOT NULL")),
        Column::optional("first_message", 19, Kind::Text, FIRST_MESSAGE),
        Column::optional("counted_until_us", 19, Kind::Other, NUMBER),
        Column::optional("counted_us", 19, Kind::Other, NUMBER),
        Column::optional("notice_stage", 20, Kind::Other, NUMBER),
        Column::optional("last_failure", 20, Kind::Text, LAST_FAILURE),
    ],
    constraints: &[ONE_FOR_EACH_DESTINATION],
    options: Definitions {
        mysql: "ENGINE = InnoDB ROW_FORMAT = DYNAMIC DEFAULT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin",
        ..Definitions::NONE
    },
    sqlserver_storage: &[],
    uniques: &[],
    indexes: &[],
};

const URL_DIGEST: Definitions = Definitions {
    postgres: "VARCHAR(64) NOT NULL",
    mysql: "VARCHAR(64) NOT NULL",
    sqlite: "TEXT NOT NULL",
    sqlserver: "NVARCHAR(64) COLLATE Latin1_General_100_BIN2 NOT NULL",
};

const NOTICE_ID: Definitions = Definitions {
    postgres: "VARCHAR(36) NOT NULL",
    mysql: "VARCHAR(36) NOT NULL",
    sqlite: "TEXT NOT NULL",
    sqlserver: "NVARCHAR(36) COLLATE Latin1_General_100_BIN2 NOT NULL",
};

const FIRST_MESSAGE: Definitions =
    Definitions { postgres: "VARCHAR(36)", mysql: "VARCHAR(36)", sqlite: "TEXT", sqlserver: "NVARCHAR(36)" };

const NUMBER: Definitions = Definitions { sqlite: "INTEGER", ..Definitions::everywhere("BIGINT") };

const LAST_FAILURE: Definitions =
    Definitions { postgres: "VARCHAR(1000)", mysql: "VARCHAR(1000)", sqlite: "TEXT", sqlserver: "NVARCHAR(1000)" };
