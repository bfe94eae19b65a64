//! Limits the connections of each account, and of each address.
//!
//! A connection's caller is unknown until its first request. So an address may open several times the limit, and each
//! request then counts its connection towards its account. Access keys have no account.

use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use holdfast_core::error::Error;
use http::Extensions;
use node_env::{BoxIo, Listener};
use node_objects::{ObjectApi, Principal, network_of};
use parking_lot::Mutex;
use prometheus_client::metrics::counter::Counter;
use tokio_util::io::InspectReader;

use super::caller::{Remote, TrustedProxies};
use super::connection::Line;

/// An address may have this many times the connections of one account.
pub const ACCOUNTS_PER_ADDRESS: u32 = 4;

/// The limit of one port.
pub struct ConnectionLimit {
    pub accounts: Seats,
    pub proxies: TrustedProxies,
    pub api: Arc<ObjectApi>,
    pub refused: Counter,
}

/// The open connections of each account, or of each address.
#[derive(Clone)]
pub struct Seats {
    pub max: u32,
    taken: Arc<Mutex<BTreeMap<u128, u32>>>,
}

/// Counts one connection, until it is dropped.
pub(crate) struct Seat {
    seats: Seats,
    owner: u128,
}

/// A listener that closes the connections of an address beyond its seats.
pub struct Limited<F> {
    pub listener: Box<dyn Listener>,
    pub addresses: Seats,
    pub proxies: TrustedProxies,
    pub on_refused: F,
}

impl ConnectionLimit {
    /// Counts a request's connection towards its caller. If that has too many, the connection ends after this request.
    pub fn admit(&self, extensions: &Extensions, principal: &Principal) -> Result<(), Error> {
        let remote = extensions.get::<Remote>().and_then(|remote| remote.0);
        let line = extensions
            .get::<Arc<Line>>()
            .filter(|_| remote.is_some_and(|address| !self.proxies.has(address)));
        let Some(line) = line else { return Ok(()) };
        let (account, mut seat) = (principal.account(), line.seat.lock());
        if seat.as_ref().map(|seat| seat.owner) != account {
            *seat = account.and_then(|account| self.accounts.take(account));
        }
        if seat.is_some() == account.is_some() {
            return Ok(());
        }
        line.refused.notify_one();
        Err(self
            .refuse(principal, format!("this caller is over its limit of {} connections", self.accounts.max)))
    }

    pub fn refuse(&self, principal: &Principal, reason: String) -> Error {
        self.refused.inc();
        self.api.log_overload(principal, reason)
    }
}

impl Seats {
    /// Those of accounts, and those of addresses.
    pub fn for_port(max: u32) -> [Self; 2] {
        [max, max.saturating_mul(ACCOUNTS_PER_ADDRESS)].map(Self::new)
    }

    pub fn new(max: u32) -> Self {
        Self { max, taken: Arc::default() }
    }

    fn take(&self, owner: u128) -> Option<Seat> {
        let mut all = self.taken.lock();
        let taken = all.get(&owner).copied().unwrap_or(0);
        (taken < self.max).then(|| {
            all.insert(owner, taken + 1);
            Seat { seats: self.clone(), owner }
        })
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        let mut all = self.seats.taken.lock();
        if let Some(others @ 1..) = all.remove(&self.owner).map(|taken| taken - 1) {
            all.insert(self.owner, others);
        }
    }
}

impl<F: Fn(IpAddr) + Send + 'static> Listener for Limited<F> {
    fn accept(&mut self) -> BoxFuture<'_, io::Result<(BoxIo, String)>> {
        Box::pin(async move {
            loop {
                let (io, from) = self.listener.accept().await?;
                let Some(address) = Remote::parse(&from).0.filter(|address| !self.proxies.has(*address))
                else {
                    return Ok((io, from));
                };
                if let Some(seat) = self.addresses.take(network_of(address)) {
                    let io = InspectReader::new(io, move |_| {
                        let _as_long_as_the_connection = &seat;
                    });
                    return Ok((Box::new(io) as BoxIo, from));
                }
                (self.on_refused)(address);
            }
        })
    }

    fn local_address(&self) -> io::Result<String> {
        self.listener.local_address()
    }
}
