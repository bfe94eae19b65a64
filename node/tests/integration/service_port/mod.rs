//! The client port over real sockets, in front of a small in-memory engine: parsing, limits, errors, transports.

mod bed;
mod busy;
mod copy;
mod garbage;
mod grpc;
mod grpc_web;
mod link_index;
mod memory;
mod plain_http;
mod stop;
mod streams;
mod unread;
