//! The calls on S3's credentials: lasting and temporary ones.

use holdfast_core::error::{Code, Error};
use node_access::context::RequestContext;
use node_access::iam::IamEditor;
use node_access::principal::Principal;
use node_access::session::{self, TemporaryKey};
use node_settings::credentials::S3Key;

use super::ObjectApi;

impl ObjectApi {
    /// The key with this S3 access key id. Where access is not enforced, any other id is its own secret.
    pub async fn s3_key(&self, id: &str) -> Result<Option<S3Key>, Error> {
        self.s3_key_for(id, &Principal::default()).await
    }

    /// The same for this sender, whose address may allow a weak secret.
    pub async fn s3_key_for(&self, id: &str, sender: &Principal) -> Result<Option<S3Key>, Error> {
        let key = match &self.authorizer.authenticator {
            Some(authenticator) => authenticator.s3_key(id, sender).await?,
            None => None,
        };
        Ok(key.or_else(|| {
            (!self.authorizer.is_enforced).then(|| S3Key { secret: id.to_owned(), token: id.to_owned() })
        }))
    }

    /// The secret of [`Self::s3_key`].
    pub async fn secret_of(&self, id: &str) -> Result<Option<String>, Error> {
        Ok(self.s3_key(id).await?.map(|key| key.secret))
    }

    /// Temporary credentials with the caller's rights, within an IAM policy.
    pub async fn assume(
        &self,
        context: &RequestContext,
        lifetime_s: Option<u64>,
        policy: Option<&str>,
    ) -> Result<TemporaryKey, Error> {
        session::assume(&self.authorizer, context, lifetime_s, policy).await
    }

    /// As [`Self::s3_key`], for such credentials.
    pub fn session_key(&self, id: &str, token: &str) -> Result<S3Key, Error> {
        session::session_key(&self.authorizer, id, token)
    }

    /// Logs a call that the front end has refused for its IAM action.
    pub fn log_denial(&self, principal: &Principal, reason: String) {
        self.authorizer.logged(principal, Error::owned(Code::Forbidden, reason));
    }

    /// The calls on MinIO's users and policies. Errors unless the caller is an administrator.
    pub fn iam<'a>(&'a self, context: &'a RequestContext) -> Result<IamEditor<'a>, Error> {
        IamEditor::new(context, &self.authorizer)
    }
}
