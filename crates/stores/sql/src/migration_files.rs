//! Embeds the files in a store's directory `migrations`, and lists those that all stores have.

/// A [`Migration`](crate::Migration) from the number and the name of its file, and its oldest reader.
#[macro_export]
macro_rules! migration {
    ($number:literal, $name:literal, $min_reader:literal) => {
        $crate::Migration {
            version: match u32::from_str_radix($number, 10) {
                Ok(version) => version,
                Err(_) => 0,
            },
            name: $name,
            sql: include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/migrations/", $number, "_", $name, ".sql")),
            min_reader: $min_reader,
        }
    };
}

/// The [steps](crate::Catalog::steps) of a store: its own ones up to version 15, and then those of all stores.
#[macro_export]
macro_rules! steps {
    ($($own:expr),+ $(,)?) => {
        &[
            $($own,)+
            $crate::migration!("0016", "bytes_and_attempts", 14),
            $crate::migration!("0017", "pull_aggregates", 14),
            $crate::migration!("0018", "expiry_and_health", 14),
            $crate::migration!("0019", "failure_times", 14),
            $crate::migration!("0020", "notices", 14),
            $crate::migration!("0021", "endpoint_ranges", 14),
        ]
    };
}
