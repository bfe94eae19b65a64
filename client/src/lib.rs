//! The client of Holdfast, the distributed object store.
//!
//! ```no_run
//! # async fn example() -> Result<(), holdfast::Error> {
//! use holdfast::{Client, Condition, GetOptions, PutOptions};
//!
//! // One node's address is enough: the others are learnt from it. More addresses help while that one is down.
//! let client = Client::connect(["http://127.0.0.1:7070"])?;
//! let put = client.put("photos", "2026/cat.txt", "meow", PutOptions::default()).await?;
//! let got = client.get("photos", "2026/cat.txt", GetOptions::default()).await?;
//! assert_eq!(got.body, "meow");
//!
//! // Only if nobody changed it since: compare-and-swap.
//! let options = PutOptions { condition: Condition::IfVersion(put.version), ..PutOptions::default() };
//! client.put("photos", "2026/cat.txt", "purr", options).await?;
//! # Ok(()) }
//! ```
//!
//! Calls wait in a queue that adapts to the link, and bursts of small puts and gets travel in batches. By default a call
//! fails only after it has stalled; a timeout that you give ([`ClientOptions::timeout`] or per call) is a deadline. Until
//! then it is retried and hedged over the nodes: a node that is down, hung or cut off costs a short delay, not an error.
//! A mutation carries the same op id through all of that and takes effect at most once.
//!
//! What a call's error means is in its [`Code`]. Only [`Code::OutcomeUnknown`] says that a mutation may have happened;
//! [`Error::op_id`] then names it, and [`Client::outcome`] settles it:
//!
//! ```no_run
//! # async fn example(client: holdfast::Client) -> Result<(), holdfast::Error> {
//! use holdfast::{Code, Outcome, PutOptions};
//!
//! match client.put("photos", "cat", "meow", PutOptions::default()).await {
//!     Ok(info) => println!("stored as {}", info.version),
//!     Err(error) if *error.code() == Code::OutcomeUnknown => {
//!         let op = error.op_id().expect("an unknown outcome names its operation");
//!         match client.outcome("photos", "cat", op).await? {
//!             Outcome::Committed(version) => println!("it was stored, as {version}"),
//!             Outcome::Fenced => println!("it was not stored, and never will be"),
//!             Outcome::Unknown => println!("so long ago that nobody knows"),
//!         }
//!     }
//!     Err(error) => return Err(error),
//! }
//! # Ok(()) }
//! ```
//!
//! Bodies are verified: a put sends the BLAKE3 of its body, a get compares what came with the object's BLAKE3 and asks
//! another node when it differs. (A range cannot be compared by itself; the node has verified it.)

#![forbid(unsafe_code)]

mod access;
mod ambient;
mod attempts;
mod backup;
mod chunk_answer;
mod client;
mod coalesce;
mod connect;
mod copy;
mod delete;
mod drive;
mod error;
#[cfg(feature = "etcd")]
mod etcd;
mod find;
mod folders;
mod get;
mod grants;
mod hooks;
mod issuer_options;
mod keyless;
mod large;
mod layout;
mod list;
mod many;
mod mirror;
mod object;
mod outcome;
mod progress;
mod proxy;
mod put;
mod queue;
mod scrub;
mod shares;
mod status;
mod topology;
mod trust;
mod update;
mod urls;
mod usage;
mod verb;
mod versions;
mod watch;
mod wire;

pub use access::{
    AccessKey, Bucket, BucketChange, ExplainRequest, Explanation, Issuer, KeyDetails, KeyOptions, KeyScope,
    NewKey, SignOptions, SignedUrl,
};
pub use ambient::{Ambient, SystemAmbient};
pub use backup::{ImportOptions, ImportedSetting, ImportedSettings};
pub use client::{Client, ClientOptions};
pub use connect::{BoxIo, Connect, Io, NodeChannel};
pub use copy::CopyOptions;
pub use delete::{DeleteOptions, Deleted};
pub use error::Error;
#[cfg(feature = "etcd")]
pub use etcd::{EtcdOptions, endpoints_from_etcd};
pub use find::{FindOptions, Found};
pub use folders::{EndedSharing, RenamePrefixOptions, RenamedPrefix, UnshareOptions, Unshared};
pub use get::{GetOptions, Head, Object};
pub use grants::{Grant, GrantOptions, WhoAmI};
pub use holdfast_core::access::{Recipient, Role};
pub use holdfast_core::byte_range::ByteRange as Range;
pub use holdfast_core::client::Policy;
pub use holdfast_core::condition::Condition;
pub use holdfast_core::error::{Code, QuotaUse};
pub use holdfast_core::ids::{NodeId, OpId, UploadId};
pub use holdfast_core::image::{Fit, ImageFormat, ImageOptions};
pub use holdfast_core::listing::Sort;
pub use holdfast_core::term::Version;
pub use holdfast_core::versions::{Retention, RetentionMode};
#[cfg(feature = "tcp")]
pub use holdfast_net::Tcp;
pub use holdfast_net::tasks;
pub use hooks::{Delivery, DeliveryState, Hook, HookAnswer, HookFilter, HookSet, HookStatus};
pub use issuer_options::IssuerOptions;
pub use large::Reading;
pub use layout::{LayoutChange, LayoutPlan, NodeShare};
pub use list::{DetailedPage, Entry, ListOptions, Lister, Page};
pub use many::{GetItem, PutItem};
#[doc(hidden)]
pub use mirror::{MirrorCalls, WriteEpoch};
pub use object::{Details, ObjectInfo};
pub use outcome::Outcome;
pub use put::PutOptions;
pub use scrub::{NodeScrub, Scrub, ScrubStage, ScrubStatus};
pub use shares::{FolderOptions, ShareLink, ShareOptions};
pub use status::{ClusterStatus, EtcdMember, Health, NodeReport, NodeStatus, PartitionCounts, WorkerStatus};
pub use trust::Trust;
pub use update::MetadataChange;
pub use urls::{Signer, SignerOptions, UrlOptions};
pub use usage::{Quota, UnfinishedUpload, UnfinishedUploads, Usage};
pub use verb::Verb;
pub use versions::{
    ExpireOptions, Expired, LockChange, Purge, RewindAction, RewindChange, RewindPage, Rewinder, TrashEntry,
    VersionInfo, VersionOptions,
};
pub use watch::{Change, WatchOptions, Watcher};
pub use wire::detail as node_error;
