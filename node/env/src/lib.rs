//! What a node needs of the world, as parameters: network, disk, wall clock, randomness, threads.
//!
//! Timers are tokio's (the simulator pauses that clock). No other part of the node may touch `std::net`, `std::fs`,
//! `SystemTime`, the operating system's randomness, or start a thread: it asks here. The real world is in [`real`].

pub mod buggify;
pub mod checked_file;
pub mod counted;
pub mod pace;
pub mod pulse;
pub mod real;
pub mod trace;
pub mod trail;
pub mod witness;
mod workers;

use std::io;
use std::sync::Arc;

use futures_util::future::BoxFuture;

pub use holdfast_net::tasks;
use http::{Request, Response};
use tokio::io::{AsyncRead, AsyncWrite};
use tonic::body::Body;

use witness::Witness;
pub use workers::{Roster, WorkerStatus, Workers};

/// A connection, either end.
pub trait Io: AsyncRead + AsyncWrite + Send + Unpin + 'static {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin + 'static> Io for T {}

/// A boxed connection.
pub type BoxIo = Box<dyn Io>;

/// The network.
pub trait Net: Send + Sync + 'static {
    /// Opens a connection to `address` (`host:port`), TCP_NODELAY set. May hang: the caller has the deadline.
    fn connect(&self, address: String) -> BoxFuture<'static, io::Result<BoxIo>>;

    /// Listens on `address` (`host:port`; port 0: any free one).
    fn listen(&self, address: String) -> BoxFuture<'static, io::Result<Box<dyn Listener>>>;

    /// How many clients may be connected at a time.
    fn clients_max(&self) -> usize {
        usize::MAX
    }

    /// How many peers a node should dial at a time, if a handshake costs much CPU.
    fn dials_max(&self) -> Option<usize> {
        None
    }

    /// Offers the service behind the client port to those who can call it without a connection. Real networks have no
    /// such thing; a simulated one may carry whole calls.
    fn offer(&self, _address: &str, _service: Calls) {}
}

/// The service behind the client port, one call at a time.
pub type Calls = Arc<dyn Fn(Request<Body>) -> BoxFuture<'static, Response<Body>> + Send + Sync>;

/// Accepts connections.
pub trait Listener: Send + 'static {
    /// The next connection, TCP_NODELAY set, and who is at the other end. Cancel safe.
    fn accept(&mut self) -> BoxFuture<'_, io::Result<(BoxIo, String)>>;

    /// `host:port` as bound.
    fn local_address(&self) -> io::Result<String>;
}

/// One node's data folder. Paths are relative to it, `/`-separated. All calls block.
pub trait Disk: Send + Sync + 'static {
    /// Opens a file for reading and writing. Errors with `NotFound` when it is not there and `create` is false.
    /// A file made here is found after a power loss only once its folder was synced.
    fn open(&self, path: &str, create: bool) -> io::Result<Box<dyn DiskFile>>;
    /// Names of the files in a folder, sorted; empty when there is no such folder.
    fn list(&self, folder: &str) -> io::Result<Vec<String>>;
    /// The same names in any order, without holding them all. A file that is created or removed meanwhile may be left out.
    fn entries(&self, folder: &str) -> io::Result<Entries> {
        Ok(Box::new(self.list(folder)?.into_iter().map(Ok)))
    }
    /// Removes an empty folder. Errors if it has files.
    fn remove_dir(&self, folder: &str) -> io::Result<()> {
        // Where folders are only a part of their files' names, an empty one does not exist.
        if self.list(folder)?.is_empty() { Ok(()) } else { Err(io::ErrorKind::DirectoryNotEmpty.into()) }
    }
    /// Makes a folder and its parents. No error when it is there.
    fn create_dir(&self, folder: &str) -> io::Result<()>;
    /// Removes a file. Errors with `NotFound`.
    fn remove(&self, path: &str) -> io::Result<()>;
    /// Renames a file over `to`, atomically; durable once the folder was synced.
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;
    /// Gives a file a second name, which must be free; durable once that name's folder was synced.
    fn link(&self, _from: &str, _to: &str) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
    /// Makes creations, removals and renames in a folder durable. `""` is the data folder itself.
    fn sync_dir(&self, folder: &str) -> io::Result<()>;
    /// Makes everything on the file system durable. `false`: this one cannot promise that, and nothing was done.
    fn sync_device(&self) -> io::Result<bool> {
        Ok(false)
    }
    /// Claims the data folder for this process until the returned guard is dropped (or the process ends).
    /// Errors with `WouldBlock` when another process has it.
    fn lock(&self) -> io::Result<Box<dyn Send + Sync>>;
    /// Bytes that can still be written to the device; 0 if it has no inodes left for new files.
    fn free(&self) -> io::Result<u64>;
    /// Whether this is the decrypted view of an encrypted folder.
    fn is_encrypted(&self) -> bool {
        false
    }
    /// Another device, encrypted with this folder's key if it has one.
    fn with_same_key(&self, other: Arc<dyn Disk>) -> Arc<dyn Disk> {
        other
    }
    /// The device of the index's files, if that is another one.
    fn index_disk(&self) -> Option<&dyn Disk> {
        None
    }
    /// Numbers for the machine, and for the device within it. Zeros: not known. Does not block.
    fn location(&self) -> (u64, u64) {
        (0, 0)
    }
    /// What the device still needs for the calls that have returned, where they return before it is done: whoever works
    /// in place ([`Blocking::InPlace`]) awaits it between a write and its sync, and between a sync and what rests on
    /// it. `None`: nothing. So it is on a real disk, whose calls block for as long as they take. See [`settle`].
    fn busy(&self) -> Option<BoxFuture<'static, ()>> {
        None
    }
}

/// The names of the files in a folder.
pub type Entries = Box<dyn Iterator<Item = io::Result<String>> + Send + Sync>;

/// Waits for as long as the device still needs for what it was told. At once on a real disk.
pub async fn settle(disk: &dyn Disk) {
    if let Some(busy) = disk.busy() {
        busy.await;
    }
}

/// Does short work on the disk off the async worker threads, and waits until the device is through with it.
pub async fn on_disk<T: Send + 'static>(env: &Env, work: impl FnOnce(&dyn Disk) -> T + Send + 'static) -> T {
    let disk = env.disk.clone();
    if env.blocking == Blocking::InPlace {
        let done = work(&*disk);
        settle(&*disk).await;
        return done;
    }
    match tokio::task::spawn_blocking(move || work(&*disk))
        .await
        .map_err(tokio::task::JoinError::try_into_panic)
    {
        Ok(done) => done,
        Err(Ok(panic)) => std::panic::resume_unwind(panic),
        // The runtime is shutting down.
        Err(Err(_)) => std::future::pending().await,
    }
}

#[allow(clippy::len_without_is_empty, reason = "a file is no collection")]
/// An open file. Positioned reads and writes, so that no cursor is shared.
pub trait DiskFile: Send + Sync + 'static {
    /// Fills `buffer` from `offset`. Errors with `UnexpectedEof` when the file ends before.
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()>;
    /// So many bytes from `offset`. Errors as [`Self::read_at`].
    fn read(&self, offset: u64, bytes: usize) -> io::Result<Vec<u8>> {
        let mut buffer = vec![0; bytes];
        self.read_at(offset, &mut buffer)?;
        Ok(buffer)
    }
    /// Fills `buffer` from `offset` if the system has all of that in memory. Whether it has; who cannot tell says no.
    fn read_at_once(&self, _offset: u64, _buffer: &mut [u8]) -> bool {
        false
    }
    /// As [`Self::read_at_once`], into a new buffer that need not be filled with zeros first.
    fn read_cached(&self, offset: u64, bytes: usize) -> Option<Vec<u8>> {
        let mut buffer = vec![0; bytes];
        self.read_at_once(offset, &mut buffer).then_some(buffer)
    }
    /// Writes all of `data` at `offset`, growing the file where needed.
    fn write_at(&self, offset: u64, data: &[u8]) -> io::Result<()>;
    /// Where the next byte is, at `offset` or after it, that was ever written; `None`: there is none. What lies between
    /// reads as zeros. Who cannot tell says `offset`.
    fn next_data(&self, offset: u64) -> Option<u64> {
        Some(offset)
    }
    /// Bytes in the file.
    fn len(&self) -> io::Result<u64>;
    /// When it was written to last, by the wall clock; `None`: who cannot tell.
    fn written_unix_ms(&self) -> Option<u64> {
        None
    }
    /// Cuts or grows (with zeros) the file.
    fn set_len(&self, len: u64) -> io::Result<()>;
    /// Has the system write what is there to the device, and keep it in memory no longer than that takes: a sync has less
    /// to wait for then, and who reads it next asks the device. 0 bytes: all up to the end. Only a hint.
    fn let_go(&self, _offset: u64, _bytes: u64) {}
    /// Has the system begin to write what is there to the device, as it may at any time. Only a hint: a failure is told by
    /// the next sync.
    fn write_back(&self) {}
    /// Frees the blocks of a range whose contents are no longer needed. The length stays.
    fn punch_hole(&self, _offset: u64, _bytes: u64) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
    /// Allocates blocks for the first `bytes` bytes, so that deleting the file frees them. The length may stay.
    fn allocate(&self, _bytes: u64) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Makes what was written durable (fdatasync, with the length). After an error the file must not be used again.
    fn sync_data(&self) -> io::Result<()>;
}

/// Wall time and randomness. Never used in an argument about safety.
pub trait Ambient: Send + Sync + 'static {
    /// Unix milliseconds.
    fn unix_ms(&self) -> u64;
    /// Random bytes: from the operating system, or from the simulator's seed.
    fn random(&self, buffer: &mut [u8]);
}

/// Where blocking work (the store's commits) runs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Blocking {
    /// On threads of its own, so that a slow disk stalls no network traffic.
    Threads,
    /// In place, on a tokio task: the simulator has no threads.
    InPlace,
}

/// The world of one node.
#[derive(Clone)]
pub struct Env {
    /// The network.
    pub net: Arc<dyn Net>,
    /// The data folder.
    pub disk: Arc<dyn Disk>,
    /// Wall time and randomness.
    pub ambient: Arc<dyn Ambient>,
    /// Where blocking work runs.
    pub blocking: Blocking,
    /// Who is told what the node does that binds it.
    pub witness: Arc<dyn Witness>,
}
