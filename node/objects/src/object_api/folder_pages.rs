//! What the page of a folder link and its archive need, besides listings and reads.

use holdfast_core::access::decide_image;
use holdfast_core::error::Error;
use holdfast_core::ids::BucketName;
use holdfast_core::image::ImageOptions;
use node_access::context::RequestContext;

use super::ObjectApi;

/// The widths that suit a tile, the best first.
const THUMBNAIL_WIDTHS: [u32; 6] = [400, 640, 256, 800, 200, 128];

impl ObjectApi {
    /// The variant in which a page shows this caller's pictures. `None`: the bucket's `image_sizes` have no small one.
    pub async fn thumbnail_options(
        &self,
        context: &RequestContext,
        bucket: &BucketName,
    ) -> Result<Option<ImageOptions>, Error> {
        let settings = self.authorizer.settings_for(&context.principal, bucket).await?;
        let policy = settings.policy(bucket.as_str());
        let of_link = Some(context.principal.folder_image()).filter(|options| !options.is_empty());
        let widths = THUMBNAIL_WIDTHS.map(|width| ImageOptions::default().width(width));
        let mut choices = of_link.into_iter().chain(widths);
        Ok(choices.find(|options| decide_image(policy, self.authorizer.caller(context), options).is_ok()))
    }

    /// Waits until the caller's rate limit allows one more operation of a long request.
    pub async fn pace(&self, context: &RequestContext) -> Result<(), Error> {
        let Some(account) = self.authorizer.account(&context.principal) else { return Ok(()) };
        self.limiter.pace(&context.principal, account, 1).await
    }
}
