//! Tasks and outgoing connections. Both the client and the node use them, so an edit of the client does not rebuild the node.

mod expired;
mod roots;
pub mod tasks;
#[cfg(feature = "tcp")]
mod tcp;

use tokio::io::{AsyncRead, AsyncWrite};

pub use roots::{Roots, TLS_REFUSED};
#[cfg(feature = "tcp")]
pub use tcp::Tcp;

/// A connection.
pub trait Io: AsyncRead + AsyncWrite + Send + Unpin + 'static {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin + 'static> Io for T {}

/// A boxed connection.
pub type BoxIo = Box<dyn Io>;
