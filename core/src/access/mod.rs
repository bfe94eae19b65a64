//! Who may do what with an object. Rules and policies are data, and [`decide()`] is a pure function of them, the caller and
//! the request. Verifying tokens and counting usage are the node's work.

mod allowance;
mod authority;
mod decide;
mod delegation;
mod glob;
mod grant;
mod key;
mod pattern;
mod public;
mod rate;
pub mod relocation;
mod review;
mod sign_in;
mod signer;
mod statement;
mod verb;

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

pub use allowance::{Allowance, allowance};
pub use authority::Authority;
pub use decide::{
    Denial, ImageDenial, Miss, Permit, decide, decide_image, decide_visit, may_visit, pin, restrict,
    restricting_limit, takes_over,
};
pub use delegation::{Audience, Backing, Delegation, Lapse, LentRules, Path, Pin};
pub use glob::Glob;
pub use grant::{GrantClaims, Recipient, Role};
pub use key::{KeyRights, Powers, Scope};
pub use pattern::Pattern;
pub use public::{Acl, PublicAccess, PublicGrants, PublicStatement, depends_on_acl};
pub use rate::TokenBucket;
pub use review::{Review, age_text, loosens, review};
pub use sign_in::{ClaimCondition, NoIssuer, StaffRole, choose_issuer};
pub use signer::{LENT_LIFETIME_S_MAX, SignerTerm, View, folder_mac};
pub use statement::{Dialect, Effect, On, Prefixes, Statement};
pub use verb::Verb;

use crate::image::ImageSizes;
use crate::versions::UndoPolicy;

/// The issuer of rules that name none.
pub const DEFAULT_ISSUER: &str = "default";

/// A user's claims as text. A scalar is a list of one; nested names are joined with `.`.
pub type Claims = BTreeMap<String, Vec<String>>;

/// One bucket's settings. The default allows users nothing.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct BucketPolicy {
    /// Anybody may read, but not list, its objects.
    pub public_read: bool,
    /// What anybody may do, by patterns. A bucket that has these has no other public access.
    pub public: Vec<PublicStatement>,
    /// Its own canned ACL.
    pub acl: Acl,
    /// Anybody may read those of its objects that have a public ACL.
    pub object_acls: bool,
    /// The origins of the pages that may use it. Empty: any.
    pub cors_origins: Vec<String>,
    /// The variants of its pictures that callers without an identity get.
    pub image_sizes: ImageSizes,
    /// These bind every caller, administrators too.
    pub limits: Limits,
    /// Its versions, locks and expiry.
    pub undo: UndoPolicy,
    /// Whom grants can name, besides a user.
    pub grants: GrantClaims,
    /// The site that it holds.
    pub website: Option<crate::site::Website>,
    /// A request is allowed if any one of them allows it.
    pub rules: Vec<Rule>,
}

/// Bounds on writes.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Limits {
    /// The largest object, in bytes.
    pub max_size: Option<u64>,
    /// Media types, such as `image/png` or `image/*`. Empty: any.
    pub types: Vec<String>,
    /// A soft limit on the bytes in the bucket, or under a rule's expanded prefix.
    pub quota: Option<u64>,
}

/// Allows some verbs under a prefix.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Rule {
    /// A hash of its prefix, issuer and claims. Signed URLs name the rules that they rest on.
    pub id: u64,
    /// The keys that it covers.
    pub prefix: Pattern,
    /// What it allows.
    pub verbs: Vec<Verb>,
    /// The issuer of the users that it covers. `None`: everybody, signed in or not.
    pub issuer: Option<String>,
    /// Each of these claims must have one of the listed values.
    pub claims: Claims,
    /// It covers only objects that the caller owns, and so no listing.
    pub owner: bool,
    /// Bounds on its writes.
    pub limits: Limits,
}

/// An authenticated caller.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Caller {
    /// Sent no token.
    Anonymous,
    /// Sent a JWT.
    User {
        /// The name of its issuer.
        issuer: String,
        /// Its claims.
        claims: Claims,
        /// The grant that its request names. The node has checked that it is live, and for this user.
        grant: Option<Arc<Delegation>>,
    },
    /// An access key for objects.
    Key(KeyRights),
    /// Holds a signed URL.
    Link(Link),
    /// May see status and metrics.
    Monitor,
    /// May read all objects, versions and settings, and change none.
    Backup,
    /// May do everything.
    Admin,
}

/// The rights of a signed URL, a signer's URL or a share link.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Link {
    /// The rights that the URL carries.
    pub delegation: Arc<Delegation>,
    /// The grant through which it was signed.
    pub grant: Option<Arc<Delegation>>,
}

/// What a caller wants.
#[derive(Clone, Copy, Debug)]
pub struct Action<'a> {
    /// The bucket.
    pub bucket: &'a str,
    /// The key, or the prefix of a listing.
    pub key: &'a str,
    /// The verb.
    pub verb: Verb,
    /// The size of a new object, or what is known of it so far.
    pub size: u64,
    /// The type of a new object. `None`: not known yet.
    pub content_type: Option<&'a str>,
    /// The `Origin` header.
    pub origin: Option<&'a str>,
}

impl<'a> Action<'a> {
    /// An action without a body or an origin.
    pub fn new(bucket: &'a str, key: &'a str, verb: Verb) -> Self {
        Self { bucket, key, verb, size: 0, content_type: None, origin: None }
    }
}
