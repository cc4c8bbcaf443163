#![doc = include_str!("../README.md")]

mod answer;
mod app;
mod call;
mod client;
mod core;
mod credentials;
mod database;
mod error;
mod event;
mod event_loop;
mod failure_detector;
mod follower_reads;
mod handshake_limiter;
mod inbox;
pub mod json;
mod leader_finder;
mod message;
mod pending;
mod process;
mod replies;
mod request;
mod server;
mod throttle;
mod ticket;
#[cfg_attr(not(feature = "tls"), path = "no_tls.rs")]
mod tls;
mod transport;
mod watch;

pub use answer::{Answer, Session};
pub use app::{App, AppError, app_address, run_app, serve_app};
pub use call::Call;
pub use client::{Client, Options, Watch};
pub use credentials::Credentials;
pub use database::Database;
pub use error::{Asked, Certainty, Error, FatalError};
pub use inbox::WatchEvent;
pub use message::{MAX_VALUE_COST, value_cost};
pub use request::{AppRequest, Called, Outcome, TimedRequest};
pub use server::without_secrets;
