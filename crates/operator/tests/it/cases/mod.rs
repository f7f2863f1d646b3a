//! Cases from the field (docs/design/cases.md) that concern the operator.

mod finalizer_stuck;
mod leader_election;
mod replicas_owned_by_two_sides;
mod status_hot_loop;
