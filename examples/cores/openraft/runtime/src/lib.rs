//! Runs an application on openraft in `capsize simulate`. The library runs as it is, with its own tasks and timers.
//!
//! Declare your types with `AsyncRuntime = Runtime`, implement [`Application`], and call [`serve`].

mod channels;
mod clock;
mod host;
mod log;
mod network;
mod node;
#[allow(dead_code)] // the same file for every core in Rust
mod protocol;
mod runtime;

pub use host::{Batch, Host, Term, decode, encode};
pub use log::Log;
pub use network::Network;
pub use node::{Application, Reply, Request, Start, serve};
pub use runtime::Runtime;
