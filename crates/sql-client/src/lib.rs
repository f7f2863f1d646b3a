//! Runs plain SQL on any of the four databases, as an application does. `lab`, `bench` and the tests use it.
//!
//! It translates no SQL. Its futures are boxed, so that the drivers' large ones are compiled only here, and don't
//! overflow the stack of a debug build.

mod connection;
mod kind;
mod pool;

pub use self::{
    connection::{Bound, Connection, Row, is_deadlock, postgres_options},
    kind::Kind,
    pool::{Pool, PoolOptions, Transaction},
};
