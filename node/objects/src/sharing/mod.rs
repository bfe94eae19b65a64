//! Every call that delegates access, or that ends or moves delegations with their folder.

mod cursor;
mod file_moves;
mod links;
mod rename;

use std::sync::Arc;

use holdfast_core::access::Verb;
use holdfast_core::error::Error;
use holdfast_core::ids::BucketName;
use holdfast_core::listing::Query;
use holdfast_proto::v1;
use node_access::admission::limiter::Limiter;
use node_access::authorizer::Authorizer;
use node_access::context::RequestContext;
use node_access::delegations::{FolderSharing, Step};
use node_access::grants::Grants;
use node_access::signer;

use self::cursor::Cursor;
pub use self::links::Shares;
use crate::permits::Permits;

/// Signed URLs, signers, share links and grants.
pub struct Sharing {
    authorizer: Arc<Authorizer>,
    permits: Arc<Permits>,
    limiter: Arc<Limiter>,
    links: Shares,
}

impl Sharing {
    pub(crate) fn new(permits: Arc<Permits>, limiter: Arc<Limiter>) -> Self {
        let authorizer = permits.authorizer.clone();
        let links = Shares { authorizer: authorizer.clone(), limiter: limiter.clone() };
        Self { authorizer, permits, limiter, links }
    }

    /// Makes the token of a signed URL, within the caller's rights.
    pub async fn sign(
        &self,
        context: &RequestContext,
        request: v1::SignRequest,
    ) -> Result<v1::SignResponse, Error> {
        signer::sign(&self.authorizer, context, request, self.now_unix_ms()).await
    }

    /// Gives the caller a secret with which it signs URLs that read under a prefix.
    pub async fn create_signer(
        &self,
        context: &RequestContext,
        request: v1::CreateSignerRequest,
    ) -> Result<v1::CreateSignerResponse, Error> {
        signer::create_signer(&self.authorizer, context, request, self.now_unix_ms()).await
    }

    /// The calls on share links.
    pub fn links(&self) -> &Shares {
        &self.links
    }

    /// The calls on a bucket's grants.
    pub async fn grants<'a>(
        &'a self,
        context: &'a RequestContext,
        bucket: &str,
    ) -> Result<Grants<'a>, Error> {
        Grants::for_call(&self.authorizer, &self.limiter, context, bucket).await
    }

    /// One step of `Folders.Unshare`.
    pub async fn unshare(
        &self,
        context: &RequestContext,
        request: v1::UnshareRequest,
    ) -> Result<v1::UnshareResponse, Error> {
        let v1::UnshareRequest { bucket, prefix, dry_run, cursor } = &request;
        let call = [&**bucket, prefix];
        let bucket = &BucketName::new(bucket)?;
        Query::new(bucket.clone(), prefix, None, None, 1)?;
        let settings = self.authorizer.settings_for_write(context, bucket).await?;
        self.authorizer.check(context, bucket, prefix, &[Verb::List]).await?;
        if !dry_run {
            self.authorizer.check_not_standby(&settings, &context.principal, bucket)?;
        }
        let mut cursor = Cursor::open(cursor, &call)?;
        let folder = FolderSharing {
            authorizer: &self.authorizer,
            context,
            settings,
            bucket,
            prefix,
            dry_run: *dry_run,
        };
        let report = folder.page(Step::End, cursor.sharing).await?;
        self.charge(context, report.rows);
        cursor.sharing = report.next;
        let cursor = if cursor.sharing.is_some() { cursor.text() } else { String::new() };
        Ok(v1::UnshareResponse { ended: Some(report.ended), kept: report.kept, cursor })
    }

    /// One step of `Folders.Rename`.
    pub async fn rename_folder(
        &self,
        context: &RequestContext,
        request: v1::RenameFolderRequest,
    ) -> Result<v1::RenameFolderResponse, Error> {
        let mut rename = rename::Rename::open(&self.permits, context, &request).await?;
        let rows = rename.step().await?;
        self.charge(context, rows);
        Ok(rename.into_response())
    }

    /// Charges a step that has happened: its two listings, and a read and a write for each row.
    fn charge(&self, context: &RequestContext, rows: usize) {
        if let Some(account) = self.authorizer.account(&context.principal) {
            self.limiter.owe(account, 2 + 2 * rows as u32);
        }
    }

    fn now_unix_ms(&self) -> u64 {
        self.authorizer.backend.ambient().unix_ms()
    }
}
