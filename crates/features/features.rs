//! Lets a build of a few crates use the same compiled libraries as a build of the whole workspace.
//!
//! Cargo chooses the features of a library by the packages that a command names, and compiles it again when they differ.
//! This package is a default member, and `./dev` names it in every build. So its dependencies count for that choice
//! without being compiled.
//! `./dev features` checks that the list in `Cargo.toml` is complete.
