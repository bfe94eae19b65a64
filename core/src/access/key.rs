//! The rights of an access key: its scopes, and the IAM policies that narrow them.

use alloc::borrow::ToOwned as _;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::Verb;

/// The actions whose calls need the verb `replace`.
const CHANGES: [&str; 7] = [
    "PutObject",
    "PutObjectTagging",
    "DeleteObjectTagging",
    "PutObjectRetention",
    "PutObjectLegalHold",
    "AbortMultipartUpload",
    "ListMultipartUploadParts",
];

const LISTINGS: &[&str] = &["ListBucket", "ListBucketVersions"];

/// A request must be within one scope, and allowed by every policy.
///
/// Verbs are coarser than a policy's actions. So a key with policies has only S3 credentials, and the S3 front end also asks
/// [`Self::allows`] for each call.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct KeyRights {
    /// Where it may do what.
    pub scopes: Vec<Scope>,
    /// Those of a user, of its service account and of a session. Each is the union of its statements.
    pub policies: Vec<Vec<Statement>>,
}

/// Some verbs under a prefix.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Scope {
    /// `None`: all buckets.
    pub bucket: Option<String>,
    /// The keys that it covers.
    pub prefix: String,
    /// What it allows.
    pub verbs: Vec<Verb>,
}

/// One resource of an `Allow` statement.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Statement {
    /// Without `s3:`.
    pub actions: Arc<[Glob]>,
    /// The buckets' names.
    pub bucket: Glob,
    /// What of those buckets.
    pub on: On<Glob>,
    /// How its actions apply to old versions.
    pub dialect: Dialect,
}

/// The two readings of a policy's actions.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Dialect {
    /// An action also covers old versions. Stored policies are read so.
    Minio,
    /// Old versions need actions of their own, such as `GetObjectVersion`.
    Aws,
}

/// What an action is on.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum On<T> {
    /// The bucket itself. A statement on that also covers every listing.
    Bucket,
    /// A listing that names this prefix.
    Listing(T),
    /// An object with this key.
    Object(T),
}

/// A text, or all texts that begin with it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Glob {
    /// Without its `*`.
    pub text: String,
    /// It ended with `*`.
    pub is_prefix: bool,
}

impl Dialect {
    /// The action that does to old versions what `action` does to objects.
    pub fn for_versions(self, action: &str) -> &str {
        match action {
            _ if self == Self::Minio => action,
            "GetObject" => "GetObjectVersion",
            "DeleteObject" => "DeleteObjectVersion",
            "GetObjectTagging" => "GetObjectVersionTagging",
            "PutObjectTagging" => "PutObjectVersionTagging",
            "DeleteObjectTagging" => "DeleteObjectVersionTagging",
            "ListBucket" => "ListBucketVersions",
            same => same,
        }
    }
}

impl Glob {
    /// `None` if it has another wildcard than a final `*`.
    pub fn new(pattern: &str) -> Option<Self> {
        let text = pattern.trim_end_matches('*');
        (!text.contains(['*', '?'])).then(|| Self { text: text.to_owned(), is_prefix: text != pattern })
    }

    /// Case-sensitively.
    pub fn matches(&self, text: &str) -> bool {
        if self.is_prefix { text.starts_with(&self.text) } else { text == self.text }
    }
}

impl KeyRights {
    /// Every verb on every object.
    pub fn all() -> Self {
        Self {
            scopes: [Scope { bucket: None, prefix: String::new(), verbs: Verb::ALL.into() }].into(),
            policies: Vec::new(),
        }
    }

    /// Whether it has the verb on a key, or on the prefix of a listing.
    pub fn has(&self, bucket: &str, key: &str, verb: Verb) -> bool {
        let on_object = |actions: &[&str]| self.allows(actions, bucket, On::Object(key));
        self.scopes_in(bucket).any(|scope| key.starts_with(&scope.prefix) && scope.verbs.contains(&verb))
            && match verb {
                _ if self.policies.is_empty() => true,
                Verb::Read => on_object(&["GetObject"]),
                Verb::List => {
                    self.allows(LISTINGS, bucket, On::Listing(key))
                        || self.allows(
                            &["ListBucketMultipartUploads", "ListenBucketNotification"],
                            bucket,
                            On::Bucket,
                        )
                }
                Verb::Create => on_object(&["PutObject"]),
                Verb::Replace => {
                    on_object(&CHANGES) || self.allows_versions(&CHANGES, bucket, On::Object(key))
                }
                Verb::Delete => on_object(&["DeleteObject"]),
                Verb::Purge => self.allows_versions(&["DeleteObject"], bucket, On::Object(key)),
                Verb::History => {
                    self.allows_versions(&["GetObject"], bucket, On::Object(key))
                        || self.allows_versions(LISTINGS, bucket, On::Listing(key))
                }
                Verb::Share | Verb::Grant => false,
            }
    }

    /// Whether each policy allows one of the actions.
    pub fn allows(&self, actions: &[&str], bucket: &str, on: On<&str>) -> bool {
        self.allows_named(bucket, on, |own, _| actions.iter().any(|action| own.matches(action)))
    }

    /// Whether each policy allows one of the actions for a call that names or lists versions.
    pub fn allows_versions(&self, actions: &[&str], bucket: &str, on: On<&str>) -> bool {
        self.allows_named(bucket, on, |own, dialect| {
            actions.iter().any(|action| own.matches(dialect.for_versions(action)))
        })
    }

    fn allows_named(&self, bucket: &str, on: On<&str>, is_wanted: impl Fn(&Glob, Dialect) -> bool) -> bool {
        let covers = |statement: &Statement| match (&statement.on, on) {
            (On::Bucket, On::Bucket | On::Listing(_)) => true,
            (On::Listing(own), On::Listing(text)) | (On::Object(own), On::Object(text)) => own.matches(text),
            _ => false,
        };
        let names =
            |statement: &Statement| statement.actions.iter().any(|own| is_wanted(own, statement.dialect));
        self.policies
            .iter()
            .all(|policy| policy.iter().any(|it| it.bucket.matches(bucket) && covers(it) && names(it)))
    }

    /// Whether a scope has one of the verbs somewhere in the bucket, and each policy names that.
    pub fn reaches(&self, bucket: &str, verbs: &[Verb]) -> bool {
        self.scopes_in(bucket).any(|scope| verbs.iter().any(|verb| scope.verbs.contains(verb)))
            && self.policies.iter().all(|policy| policy.iter().any(|it| it.bucket.matches(bucket)))
    }

    /// About the memory that it takes.
    pub fn bytes(&self) -> usize {
        let of_scopes = self.scopes.iter().map(|scope| 128 + scope.prefix.len());
        let text =
            |it: &Statement| if let On::Listing(own) | On::Object(own) = &it.on { own.text.len() } else { 0 };
        of_scopes.chain(self.policies.iter().flatten().map(|it| 128 + 48 * it.actions.len() + text(it))).sum()
    }

    fn scopes_in(&self, bucket: &str) -> impl Iterator<Item = &Scope> {
        self.scopes.iter().filter(move |scope| scope.bucket.as_ref().is_none_or(|own| own == bucket))
    }
}
