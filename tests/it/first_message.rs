//! The way of a new user: `init`, `listen`, `send --source`, completions, and the tutorials that use them.

mod completions;
mod init;
mod listen;
mod terminals;
mod tutorials;
mod webhooks;
