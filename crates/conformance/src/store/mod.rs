//! What every database must do behind the store ports (rules in `queuebox_core::ports`, contract sections 2 to 5, 7.2, 11).
//!
//! Invariants of the suite: a test sees the database only through the ports and through SQL that the harness can run; it
//! owns a database of its own; it moves leases and due times by SQL, and waits only for the clock's next tick.

pub mod bytes;
pub mod claims;
pub mod cleanup;
pub mod dead_keys;
pub mod edits;
pub mod endpoints;
pub mod history;
pub mod inbox;
pub mod lanes;
pub mod lengths;
pub mod listed;
pub mod operations;
pub mod pauses;
pub mod queues;
pub mod routing;
pub mod scans;
pub mod schema;
pub mod scripts;
pub mod settling;
pub mod sources;
pub mod takeover;
pub mod unreadable;

/// What only a database with several writers at a time can show.
pub mod concurrent {
    pub use super::{
        lanes::a_takeover_waits_for_the_old_owners_statement, scans::a_late_commit_is_found,
        settling::an_open_insert_blocks_nobody,
    };
}

mod world;

use std::sync::Arc;

use async_trait::async_trait;
use queuebox_core::ports::Store;

use crate::dialect::Dialect;

pub use world::{Insert, RowState, World, everything, found_ids, ids, queues, settle};

/// What a backend can do. Tests that need more than it can do return at once.
#[derive(Debug, Clone, Copy)]
pub struct Capabilities {
    /// Two transactions may write at the same time, so that a lower `sequence` can commit after a higher one.
    pub concurrent_writers: bool,
    /// A text and the same with a blank behind it are two keys of the inbox. False on SQL Server, which refuses the second one (contract 2.4).
    pub keeps_blanks: bool,
}

/// A number that a double would change.
const LONG_NUMBER: &str = "12345678901234567890123456789.123456789012345678";

/// How the database of one test is set up.
#[derive(Debug, Clone, Copy, Default)]
pub struct Setup {
    /// `outbox.onSent: Delete`.
    pub on_sent_delete: bool,
    /// No tables at all: the test migrates by itself.
    pub empty: bool,
}

/// A transaction of an application that stays open until it is told.
#[async_trait]
pub trait OpenTransaction: Send {
    /// Runs one statement.
    async fn execute(&mut self, sql: &str) -> u64;
    /// Commits.
    async fn commit(self: Box<Self>);
    /// Rolls back.
    async fn rollback(self: Box<Self>);
}

/// One database of one test, and how its SQL is written. Dropping it may remove the database.
#[async_trait]
pub trait StoreHarness: Sized + Send + Sync + 'static {
    /// Whether scans bring the payloads of [fronts](queuebox_core::ports::outbox::Polled::fronts).
    const HAS_FRONTS: bool = false;
    /// Whether scans tell which rows are [large](queuebox_core::ports::outbox::FoundRow::is_large).
    const TELLS_LARGE_ROWS: bool = false;

    /// Makes a new database, with tables of the newest version unless `setup.empty`.
    async fn start(setup: Setup) -> Self;

    /// Opens another handle with connections of its own, as another process would. `check` was not called yet.
    async fn store(&self) -> Arc<dyn Store>;

    /// Runs one statement in a transaction of its own; returns the number of changed rows.
    async fn execute(&self, sql: &str) -> u64;

    /// Runs one query whose columns are all of the type that [`Dialect::text`] gives.
    async fn query(&self, sql: &str) -> Vec<Vec<Option<String>>>;

    /// Begins a transaction that will write.
    async fn begin(&self) -> Box<dyn OpenTransaction>;

    /// What the backend can do.
    fn capabilities(&self) -> Capabilities;

    /// How the backend writes its SQL.
    fn dialect(&self) -> &'static dyn Dialect;

    /// SQL: the database's now and `us` microseconds.
    fn now_plus(&self, us: i64) -> String {
        self.dialect().now_plus(us)
    }

    /// SQL: whole microseconds from now until the time `expression`.
    fn us_until(&self, expression: &str) -> String {
        self.dialect().us_until(expression)
    }

    /// SQL: `expression` as text.
    fn text(&self, expression: &str) -> String {
        self.dialect().text(expression)
    }

    /// SQL: the quoted name of the table `outbox`, `inbox` or one of QueueBox's own.
    fn table(&self, name: &str) -> String {
        self.dialect().quoted(name)
    }

    /// SQL: the quoted name of a column of `table`, both by their standard names.
    fn column(&self, _table: &str, name: &str) -> String {
        self.dialect().quoted(name)
    }

    /// SQL: drops the unique constraint of `(source, idempotency_key)`.
    fn drop_identity(&self) -> String;

    /// SQL: allows NULL in `topic`, `payload`, `headers` and `attempt` of the outbox, and in `headers` and `crashes` of the inbox.
    /// With [`not_utf8`](Self::not_utf8), also any bytes in `topic`, `key` and `payload` of the outbox, and `topic` of the inbox.
    fn loosen(&self) -> &'static [&'static str];

    /// Lets a column of text hold any length, as that of an application may. Returns false if the harness cannot.
    async fn allow_any_length(&self, _table: &str, _column: &str) -> bool {
        false
    }

    /// SQL: a JSON string with a byte that is not UTF-8; `None` if the database stores none.
    fn not_utf8(&self) -> Option<&'static str> {
        None
    }

    /// Whether [`loosen`](Self::loosen) makes `payload` a binary column, in which no value is unreadable.
    fn loosens_payload_to_binary(&self) -> bool {
        false
    }
}

/// Expands the whole suite into tests for one harness type.
///
/// ```ignore
/// mod contract {
///     use super::SqliteHarness; // the expansion needs the type by its plain name
///     queuebox_conformance::store_tests!(SqliteHarness);
/// }
/// ```
/// `store_tests!(RenamedHarness, renamed)` runs it over renamed tables and columns, which the harness makes manually.
/// `store_tests!(PostgresHarness, concurrent writers)` adds what needs two transactions that write at the same time.
/// `store_tests!((#[ignore = "why"] SqlServerHarness))` gives an attribute to every test.
#[macro_export]
macro_rules! store_tests {
    ($harness:tt) => {
        $crate::store_tests!($harness, without schema);
        // These need what migrations have added since version 14.
        $crate::store_tests!(@module endpoints, $harness;
            the_notices_of_an_endpoint_change_only_from_the_expected_stage
            the_copies_of_an_endpoint_are_listed_in_pages
            pages_and_selections_find_the_rows_of_an_endpoint
            a_search_finds_the_newest_copies_first
        );
        $crate::store_tests!(@module lengths, $harness;
            no_column_is_read_beyond_its_length
            lists_have_the_start_of_each_error
            huge_headers_of_the_inbox_are_never_loaded
        );
        $crate::store_tests!(@module schema, $harness;
            migrate_twice
            printed_statements_migrate
            migrators_wait_for_each_other
            a_migrated_database_passes_the_check
            incomplete_tables_without_history_need_a_baseline
            complete_tables_get_their_history_back
            dropped_tables_are_created_again
            a_dropped_outbox_is_named_with_its_statements
            a_baseline_is_recorded_once
            a_baseline_needs_its_tables
            a_changed_migration_is_an_error
            a_database_of_a_later_release
            a_missing_column_is_named
            the_identity_of_a_message_is_required
        );
    };
    // Renamed tables exclude migrations (contract 2.6); all else holds for them as well.
    ($harness:tt, renamed) => {
        $crate::store_tests!($harness, without schema);
        $crate::store_tests!(@module schema, $harness;
            renames_exclude_migrations
            a_missing_column_is_named
            the_identity_of_a_message_is_required
        );
    };
    ($harness:tt, without schema) => {
        $crate::store_tests!(@module lanes, $harness;
            registration_is_seen
            registration_can_be_repeated
            lanes_are_numbered_and_named
            an_ended_lease_is_never_renewed
            a_foreign_token_is_fenced
            nothing_is_written_after_the_lease_ended
            free_lanes_are_taken_once
            lanes_of_a_live_owner_stay
            lanes_of_a_dead_owner_move
            lanes_of_a_vanished_owner_move
            a_take_needs_the_term_as_seen
            scopes_do_not_collide
            lanes_are_given_to_a_joining_worker
            lanes_are_given_back
            lanes_are_given_up_in_recovery
            a_retired_worker_leaves_nothing_behind
            lanes_in_recovery_keep_the_name_of_a_retired_worker
            registration_sweeps_dead_workers
            another_relay_stands_by
            another_lane_hash_stands_by
            two_relays_never_share_a_table
            renewal_covers_claimed_rows
            health_is_recorded
            shared_tables_are_brought_up_to_date
        );
        $crate::store_tests!(@module pauses, $harness;
            pauses_are_shared_and_stay
        );
        $crate::store_tests!(@module queues, $harness;
            a_queue_is_in_order_and_whole
            each_queue_has_its_place_and_its_limit
            a_queue_reaches_the_sequence_that_was_asked_for
            only_scheduled_rows_are_not_in_their_queue
            a_destination_has_a_queue_of_its_own
            a_row_that_names_no_endpoint_is_in_the_queue_of_each
            the_copies_for_an_endpoint_take_their_places_among_other_rows
            a_queue_begins_at_its_front
            settled_rows_have_left_their_queue
            single_rows_are_loaded
            only_pending_rows_are_read
            only_rows_of_the_lanes_are_read
            a_read_stops_at_its_bytes
            a_small_row_stays_behind_one_that_does_not_fit
            a_huge_payload_is_never_loaded
            huge_headers_are_never_loaded
            small_steps_reach_the_end
            outbox_keys_never_merge
            outbox_payloads_keep_their_digits
            odd_headers_and_payloads_are_handed_on
        );
        $crate::store_tests!(@module bytes, $harness;
            bytes_are_stored_copied_and_read_unchanged
            columns_that_are_added_later_lose_no_content
            a_binary_payload_column_works_without_the_optional_columns
        );
        $crate::store_tests!(@module unreadable, $harness;
            an_unreadable_row_harms_no_other
        );
        $crate::store_tests!(@module dead_keys, $harness;
            the_first_dead_letters_of_keys_are_found
        );
        $crate::store_tests!(@module scans, $harness;
            a_found_row_says_what_it_is
            a_scan_goes_on_behind_a_position
            a_scan_brings_only_the_fronts_of_queues
            only_a_large_row_is_found_as_large
            scans_pass_the_rows_of_other_lanes
            rows_of_one_sequence_are_ordered_by_id
            written_rows_are_not_scanned
            rows_come_due_by_time
            a_due_scan_stops_between_rows_of_one_time
            the_next_due_row_is_told
            the_outbox_backlog_is_bounded
            nothing_is_skipped_under_load
        );
        $crate::store_tests!(@module settling, $harness;
            sent_rows_are_settled
            failed_rows_are_settled
            dead_rows_are_settled
            a_row_changed_in_between_is_left_alone
            a_thousand_settles_in_one_call
            sent_rows_can_be_deleted
            a_deleted_parent_waits_for_its_children
            a_deleted_parent_goes_with_a_dead_child
            every_write_is_dated
        );
        $crate::store_tests!(@module claims, $harness;
            claimed_rows_are_settled_by_token
            a_release_counts_nothing
            rows_are_claimed_as_they_were_read
            abandoned_rows_are_recovered
            crashing_rows_end_dead
        );
        $crate::store_tests!(@module routing, $harness;
            one_destination_is_written
            children_of_a_retry_are_not_overtaken
            a_parent_is_expanded_once
            a_changed_parent_is_not_expanded
            two_expansions_at_once
            the_copies_of_a_message_move_together_and_once
        );
        $crate::store_tests!(@module inbox, $harness;
            the_proof_of_a_writable_inbox_stores_nothing
            the_last_position_of_a_source_is_kept
            the_readers_of_a_stream_are_listed
            a_message_is_admitted_whole
            a_stored_message_is_found_by_its_key
            a_repeat_is_a_duplicate
            a_batch_sent_again_is_duplicate
            receipts_rise_with_the_batch
            more_than_a_thousand_in_one_batch
            delay_and_publish_time
            an_unusable_message_is_stored_dead
            an_uncommitted_conflict_is_waited_for
            one_of_many_at_once_is_new
            inbox_keys_never_merge
            a_refused_row_harms_nobody
            a_batch_is_stored_together_or_not_at_all
            long_values_are_refused_not_cut
            inbox_payloads_keep_their_digits
            push_rows_wait_in_order
            a_message_is_backdated_but_never_postponed
            only_due_push_rows_wait
            a_forward_is_whole
            forwards_keep_their_order
            a_moved_row_is_not_forwarded
            two_forwards_at_once
            refused_forward_changes_nothing
            a_row_is_set_aside
            the_inbox_backlog_is_bounded
            the_nearest_push_row_is_told
            strange_texts_survive
            a_dropped_call_leaves_nothing_half_done
        );
        $crate::store_tests!(@module edits, $harness;
            failed_attempts_are_kept_and_bounded
            only_dead_rows_are_corrected
            a_correction_in_a_pause_outlasts_an_attempt
            only_scheduled_rows_are_cancelled
            cancelled_rows_hold_nothing_and_count_as_no_failure
            age_outlasts_retries_and_crashes_but_not_a_replay
        );
        $crate::store_tests!(@module operations, $harness;
            erased_rows_stay_erased
            erased_rows_are_deleted_like_sent_ones
            undelivered_rows_are_counted_up_to_a_bound
        );
        $crate::store_tests!(@module history, $harness;
            pages_cover_all_rows_once
            the_outbox_is_selected_in_the_order_of_delivery
            the_inbox_is_replayed_in_its_order
            only_finished_rows_lose_their_destination
            filters_are_combined
            inbox_filters_are_combined
            search_finds_what_people_know
            an_entry_is_whole
            small_entries_are_read_together
            an_entry_omits_what_is_too_large
            requeue_moves_finished_rows_only
            requeue_keeps_a_scheduled_time
            requeue_spares_expanded_parents
            finished_rows_are_expanded_once
            inbox_requeue
            discard_takes_dead_rows_only
            prune_by_age
            prune_by_count
            prune_by_count_is_exact
            prune_of_the_inbox_is_by_receipt
            prune_keeps_parents_with_open_children
            the_end_of_a_row_ends_its_deduplication
        );
    };
    ($harness:tt, concurrent writers) => {
        $crate::store_tests!(@module concurrent, $harness;
            a_takeover_waits_for_the_old_owners_statement
            a_late_commit_is_found
            an_open_insert_blocks_nobody
        );
    };
    (@module $module:ident, $harness:tt; $($name:ident)*) => {
        mod $module {
            #[allow(unused_imports)]
            use super::*;
            $($crate::store_tests!(@test $module, $name, $harness);)*
        }
    };
    (@test $module:ident, $name:ident, ($(#[$attribute:meta])* $harness:ty)) => {
        #[tokio::test]
        $(#[$attribute])*
        async fn $name() {
            $crate::store::$module::$name::<$harness>().await;
        }
    };
    (@test $module:ident, $name:ident, $harness:tt) => {
        $crate::store_tests!(@test $module, $name, ($harness));
    };
}
