//! An access key as it is stored, and the rights that follow from its scopes, policies and parents.

use std::collections::BTreeSet;

use holdfast_core::access::{Caller, Dialect, Effect, KeyRights, Powers, Scope};
use holdfast_core::error::Error;
use holdfast_core::ids::{BucketName, KEY_BYTES_MAX};
use holdfast_proto::v1;
use node_backend::request::{invalid, unauthenticated};
use serde::{Deserialize, Serialize};

use crate::credentials::Credentials;
use crate::data_key::DataKey;
use crate::document::{Document, parse_verbs};
use crate::iam_policy::{IamPolicy, Reading, built_in};

/// The parent of the root user's service accounts.
pub const ROOT: &str = "root";
const SCOPES_MAX: usize = 100;
pub const NAME_BYTES_MAX: usize = 128;
const DESCRIPTION_BYTES_MAX: usize = 1024;

/// Without its token, which is derived from its id and the data key.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StoredKey {
    pub name: String,
    pub role: String,
    pub bucket: String,
    pub prefix: String,
    pub verbs: Vec<String>,
    pub created_unix_ms: u64,
    /// Imported ones. Its own id stays random, so that importing an id again revives no token, URL or ownership.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub s3: Option<Credentials>,
    /// From feature level 4, as are the next two.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_unix_ms: Option<u64>,

    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub more_scopes: Vec<StoredScope>,
    /// In place of its scopes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub iam: Option<Iam>,
    /// The id of the data key that has made its token, unless that is the first one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data_key: Option<String>,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StoredScope {
    pub bucket: String,
    pub prefix: String,
    pub verbs: Vec<String>,
}

/// Of a user or a service account of MinIO's admin API.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Iam {
    /// A user has the union of these.
    pub policies: BTreeSet<String>,
    /// A service account has the rights of the key with this id, which has no parent itself, or those of [`ROOT`].
    pub parent: Option<String>,
    /// Narrows those.
    pub policy: Option<String>,
    pub description: String,
    pub disabled: bool,
    /// A user also has the policies of these. From feature level 5, as is the next field.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub groups: BTreeSet<String>,
    /// Its policies also decide on the settings of buckets. It is set when the account is made, so no upgrade adds a right.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub configures: bool,
}

/// How further policies narrow a caller.
#[derive(Clone, Copy)]
pub struct Narrowing<'a> {
    pub reading: Reading<'a>,
    /// An administrator keeps the power over the settings of buckets.
    pub configures: bool,
}

impl StoredKey {
    /// Its rights, unless it has `iam`. Errors if its fields contradict each other.
    pub fn caller(&self) -> Result<Caller, Error> {
        let has_scope = !(self.bucket.is_empty()
            && self.prefix.is_empty()
            && self.verbs.is_empty()
            && self.more_scopes.is_empty());
        match &*self.role {
            "admin" | "monitor" | "backup" if has_scope => {
                Err(invalid("only a scoped key (role data) has a bucket, a prefix or verbs"))
            }
            "admin" => Ok(Caller::Admin),
            "monitor" => Ok(Caller::Monitor),
            "backup" => Ok(Caller::Backup),
            "data" if self.more_scopes.len() >= SCOPES_MAX => Err(invalid("a key has at most 100 scopes")),
            "data" => {
                let first = self.iam.is_none().then(|| scope(&self.bucket, &self.prefix, &self.verbs));
                let all = first
                    .into_iter()
                    .chain(self.more_scopes.iter().map(|it| scope(&it.bucket, &it.prefix, &it.verbs)));
                Ok(Caller::Key(KeyRights { scopes: all.collect::<Result<_, _>>()?, ..KeyRights::all() }))
            }
            _ => Err(invalid("a key's role must be admin, monitor, backup or data")),
        }
    }

    /// Whether its only credential was made by a data key that has been rotated out.
    pub fn is_retired(&self, data_key: &DataKey) -> bool {
        self.s3.is_none() && self.data_key.as_ref().is_some_and(|id| data_key.with_id(id).is_none())
    }

    pub fn parent(&self) -> Option<&str> {
        self.iam.as_ref()?.parent.as_deref()
    }

    pub fn details(&self) -> v1::KeyDetails {
        let Iam { policies, parent, policy, disabled, groups, .. } = self.iam.clone().unwrap_or_default();
        let scopes = self
            .more_scopes
            .iter()
            .cloned()
            .map(|StoredScope { bucket, prefix, verbs }| v1::KeyScope { bucket, prefix, verbs });
        let groups = groups.iter().map(|name| format!("(group {name})"));
        let policies =
            policies.into_iter().chain(groups).chain(policy.map(|_| "(inline)".to_owned())).collect();
        v1::KeyDetails {
            more_scopes: scopes.collect(),
            policies,
            parent: parent.unwrap_or_default(),
            disabled,
        }
    }
}

impl Document {
    /// The text of a named policy.
    pub fn policy(&self, name: &str) -> Option<String> {
        self.policies.get(name).cloned().or_else(|| built_in(name))
    }

    /// The names of the users who have a policy.
    pub fn users_of(&self, policy: &str) -> impl Iterator<Item = &String> {
        self.keys
            .values()
            .filter(move |key| key.iam.as_ref().is_some_and(|iam| iam.policies.contains(policy)))
            .map(|key| &key.name)
    }

    /// The key whose rights a service account has. `None`: it is none, or the root user's.
    pub fn parent_of(&self, key: &StoredKey) -> Result<Option<&StoredKey>, Error> {
        let find = |id| {
            self.keys
                .get(id)
                .filter(|parent| parent.parent().is_none())
                .ok_or_else(|| unauthenticated("this service account's user was removed"))
        };
        key.parent().filter(|id| *id != ROOT).map(find).transpose()
    }

    /// The value of `${aws:username}` for the key with this id, or for [`ROOT`]. `root_name` is that of the root user.
    pub fn username<'a>(&'a self, id: &'a str, root_name: &'a str) -> &'a str {
        let id = self.keys.get(id).and_then(StoredKey::parent).unwrap_or(id);
        match self.keys.get(id).and_then(|key| key.s3.as_ref()) {
            Some(credentials) => &credentials.id,
            None if id == ROOT => root_name,
            None => id,
        }
    }

    /// A key's rights.
    pub fn caller_of(&self, key: &StoredKey, root_name: &str) -> Result<Caller, Error> {
        let Some(iam) = &key.iam else { return key.caller() };
        let username = match &iam.parent {
            Some(parent) => self.username(parent, root_name),
            None => key.s3.as_ref().map_or("", |credentials| &credentials.id),
        };
        let narrowing =
            Narrowing { reading: Reading { dialect: Dialect::Minio, username }, configures: iam.configures };
        let mut own_accounts = false;
        let mut caller = if iam.parent.is_some() {
            let parent =
                self.parent_of(key)?.map_or(Ok(Caller::Admin), |parent| self.caller_of(parent, root_name))?;
            iam.policy.iter().try_fold(parent, |parent, policy| narrowed(parent, [policy], narrowing))?
        } else {
            let policies = self.policies_of_user(iam).unwrap_or_default();
            own_accounts = iam.configures && !policies.is_empty();
            narrowed(Caller::Admin, policies, narrowing)?
        };
        if let Caller::Key(rights) = &mut caller {
            rights.powers.own_accounts = own_accounts;
        }
        Ok(caller)
    }

    /// `None`: the user has no rights. As on MinIO, a disabled group takes them all. So does a missing group or policy, which a
    /// merge can leave, since it may have had a `Deny`.
    fn policies_of_user(&self, iam: &Iam) -> Option<Vec<String>> {
        let mut names = BTreeSet::from_iter(&iam.policies);
        for name in &iam.groups {
            names.extend(&self.groups.get(name).filter(|group| !group.disabled)?.policies);
        }
        names.into_iter().map(|name| self.policy(name)).collect()
    }
}

/// The caller's rights within these policies, whose statements count as one policy.
pub fn narrowed(
    caller: Caller,
    policies: impl IntoIterator<Item: AsRef<str>>,
    narrowing: Narrowing<'_>,
) -> Result<Caller, Error> {
    let mut rights = match &caller {
        Caller::Admin => {
            let powers =
                Powers { admin_calls: true, bucket_settings: narrowing.configures, own_accounts: false };
            KeyRights { powers, ..KeyRights::all() }
        }
        Caller::Key(rights) => rights.clone(),
        _ => {
            return Err(invalid(
                "a Policy narrows only an admin or scoped key: a user's rights come from the bucket's rules",
            ));
        }
    };
    let compiled = policies.into_iter().map(|text| IamPolicy::compile(text.as_ref(), narrowing.reading));
    let policies = compiled.collect::<Result<Vec<_>, _>>()?;
    let allows_everything = policies.iter().any(IamPolicy::allows_everything);
    let statements = Vec::from_iter(policies.into_iter().flat_map(|policy| policy.statements));
    if allows_everything && statements.iter().all(|statement| statement.effect == Effect::Allow) {
        return Ok(caller);
    }
    rights.policies.push(statements);
    Ok(Caller::Key(rights))
}

/// Checks the texts that describe a service account.
pub fn check_labels(name: &str, description: &str) -> Result<(), Error> {
    let fits = |text: &str, bytes_max| text.len() <= bytes_max && !text.contains(char::is_control);
    if fits(name, NAME_BYTES_MAX) && fits(description, DESCRIPTION_BYTES_MAX) {
        return Ok(());
    }
    Err(invalid("a name has at most 128 bytes and a description 1024, without control characters"))
}

fn scope(bucket: &str, prefix: &str, verbs: &[String]) -> Result<Scope, Error> {
    if verbs.is_empty() {
        return Err(invalid("a scoped key needs at least one verb"));
    }
    if prefix.len() > KEY_BYTES_MAX || prefix.contains(char::is_control) {
        return Err(invalid("a key's prefix has at most 1024 bytes, without control characters"));
    }
    let bucket =
        (!bucket.is_empty()).then(|| BucketName::new(bucket)).transpose()?.map(|name| name.to_string());
    Ok(Scope { bucket, prefix: prefix.to_owned(), verbs: parse_verbs(verbs)? })
}
