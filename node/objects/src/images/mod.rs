//! Resized pictures. Every request is authorized and reads the object's head; only then does it come to the cache.

mod cache;
mod pool;

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use futures_util::TryStreamExt as _;
use holdfast_core::error::{Code, Error};
use holdfast_core::ids::ObjectName;
use holdfast_core::image::{ImageFormat, ImageOptions};
use holdfast_core::memory::Memory;
use holdfast_core::record::{BODY_BYTES_MAX, Object, Record};
use holdfast_core::sometimes;
use node_access::admission::Charge;
use node_access::context::RequestContext;
use node_backend::backend::Backend;
use node_backend::request::object_of;
use node_env::trail::{Stage, carried, timed};
use node_env::{Blocking, tasks};
use node_images::{Kind, SOURCE_BYTES_MAX};
use node_storage::LargeBody;
use tokio::time::{Instant, timeout};

use crate::object_api::ObjectApi;
use crate::opened::Opened;
use cache::Variants;

pub use cache::{ImageStats, Variant};
use pool::{Pool, STOPPING};

/// A resize costs its caller's rate this many operations, and one more for each so many bytes or pixels of its source.
const RESIZE_OPERATIONS: u64 = 5;
const BYTES_PER_OPERATION: u64 = 512 << 10;
const PIXELS_PER_OPERATION: u64 = 64_000;

/// What a node spends on resizing.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ImageSettings {
    /// Pictures that are resized at a time.
    pub workers: usize,
    /// The memory for variants.
    pub cache_bytes: usize,
}

impl Default for ImageSettings {
    fn default() -> Self {
        Self { workers: 1, cache_bytes: 256 << 20 }
    }
}

/// The state that all requests share.
pub(crate) struct Images {
    variants: Variants,
    pool: Pool,
}

/// An object that its caller may see with some image options, from [`ObjectApi::open_picture`].
pub struct Picture {
    api: Arc<ObjectApi>,
    context: RequestContext,
    name: ObjectName,
    options: ImageOptions,
    head: Opened,
}

impl Images {
    pub(crate) fn new(settings: ImageSettings, memory: Memory, blocking: Blocking) -> Self {
        Self {
            variants: Variants::new(settings.cache_bytes),
            pool: Pool::new(settings.workers, memory, blocking),
        }
    }

    pub(crate) fn stats(&self) -> ImageStats {
        self.variants.stats()
    }
}

impl Picture {
    pub(crate) async fn open(
        api: &Arc<ObjectApi>,
        context: &RequestContext,
        name: ObjectName,
        mut options: ImageOptions,
        accepts_webp: bool,
    ) -> Result<Self, Error> {
        let context = api.authorizer.for_picture(context, options);
        let head = api.open_head(&context, name.clone()).await?;
        if accepts_webp && options.format == Some(ImageFormat::Auto) {
            options.format = Some(ImageFormat::Webp);
        }
        Ok(Self { api: api.clone(), context, name, options, head })
    }

    /// The source's head.
    pub fn record(&self) -> &Record {
        self.head.record()
    }

    /// The options, with the format as far as the request decides it.
    pub fn options(&self) -> ImageOptions {
        self.options
    }

    /// The variant, and the head of its source. That is a later one if the object was replaced while the request waited.
    /// `charge` then has the variant's bytes reserved.
    pub async fn variant(self, charge: &Charge) -> Result<(Record, Variant), Error> {
        let Self { api, context, name, options, head } = self;
        let (variants, hash) = (&api.images.variants, head.object().hash);
        // Only its size at first: a request that waits must not keep an evicted variant in memory.
        if let Some(bytes) = variants.size_of(hash, options) {
            charge.reserve_exactly(bytes).await?;
            if let Some(made) = variants.get(hash, options) {
                return Ok((head.record().clone(), made?));
            }
        }
        check_size(head.object())?;
        drop(head);
        // A backlog of resizes must not use up the account's share of the memory for reads.
        charge.trim(0);
        let turn = {
            let _place = charge.place(charge.transit().queued_bytes)?;
            let turn = api.images.pool.turn(context.principal.share(api.authorizer.is_enforced));
            timeout(charge.transit().wait(), timed(Stage::Queue, "image queue", turn)).await
        };
        let turn =
            turn.map_err(|_| Error::new(Code::Overloaded, "this caller's pictures waited too long"))?;
        charge.reserve_within(BODY_BYTES_MAX, charge.transit().wait()).await?;
        let source = api.open(&context.renewed(), name).await?;
        let record = source.record().clone();
        // As a task, so that a caller who hangs up frees neither its turn nor the memory before the work has ended.
        let making =
            tasks::spawn(carried(async move { (make(&api, &context, &source, options).await, turn) }));
        let (made, _turn) = timed(Stage::Queue, "resize", making).await.map_err(|_| STOPPING)?;
        let variant = made?;
        // Within its turn, so that nothing more is resized for a caller who does not read.
        charge.reserve_exactly(variant.bytes.len()).await?;
        Ok((record, variant))
    }
}

async fn make(
    api: &ObjectApi,
    context: &RequestContext,
    source: &Opened,
    options: ImageOptions,
) -> Result<Variant, Error> {
    let (principal, Object { hash, size, .. }) = (&context.principal, source.object());
    if let Some(made) = api.images.variants.get(*hash, options) {
        return made;
    }
    check_size(source.object())?;
    if *size > api.budgets().images.capacity_bytes() as u64 {
        return Err(pool::short_of_memory(api.budgets().images.capacity_bytes()));
    }
    // The waits for this account's shares come first: once it makes the variant, other accounts wait for it.
    if let Some(account) = api.authorizer.account(principal) {
        api.limiter.pace(principal, account, (RESIZE_OPERATIONS + size / BYTES_PER_OPERATION) as u32).await?;
    }
    let memory = api.budgets().images.charge(principal);
    memory.reserve(*size as usize).await?;
    let resize = async {
        let bytes = match source.at_hand(0..*size)? {
            Some(bytes) => bytes,
            None => read_picture(source).await?,
        };
        sometimes!("a picture is resized");
        // As a debt, which delays the account's later requests.
        let charge = |job: &node_images::Job| {
            if let Some(account) = api.authorizer.account(principal) {
                api.limiter.owe(
                    account,
                    (job.pixels() / PIXELS_PER_OPERATION)
                        .saturating_sub(RESIZE_OPERATIONS + size / BYTES_PER_OPERATION)
                        as u32,
                );
            }
        };
        match api.images.pool.resize(bytes, options, charge).await {
            Ok(resized) => {
                Ok(Ok(Variant { bytes: resized.bytes.into(), content_type: resized.content_type }))
            }
            Err(error) if error.code.is_transient() => Err(error),
            Err(error) => Ok(Err(error)),
        }
    };
    api.images.variants.get_or_make(*hash, options, resize).await
}

/// Stops after the first chunk of anything else, such as a film.
async fn read_picture(source: &Opened) -> Result<Bytes, Error> {
    let size = source.object().size;
    let (mut bytes, mut chunks) = (BytesMut::with_capacity(size as usize), source.bytes(0..size));
    while let Some(chunk) = chunks.try_next().await? {
        bytes.extend_from_slice(&chunk);
        if Kind::of(&bytes).is_err() {
            break;
        }
    }
    Ok(bytes.freeze())
}

/// Errors if the size or the format of a key's object rules out resizing. The caller must have been authorized.
pub(crate) async fn check_resizable(
    backend: &dyn Backend,
    name: &ObjectName,
    deadline: Instant,
) -> Result<(), Error> {
    let record = backend.get(name.clone(), deadline).await?;
    let object = object_of(&record)?;
    check_size(object)?;
    let start = match LargeBody::of(name, object) {
        Some(body) => backend.read_chunk(&body, 0, deadline).await?.bytes,
        None => object.body().inline_or_empty(),
    };
    Kind::of(&start).map(drop)
}

fn check_size(source: &Object) -> Result<(), Error> {
    if source.size <= SOURCE_BYTES_MAX {
        return Ok(());
    }
    Err(Error::new(Code::TooLarge(SOURCE_BYTES_MAX), "only an object of at most 64 MiB can be resized"))
}
