//! Brings the accounts of `mc admin cluster iam export` into the settings.
//!
//! An entry is kept exactly, or it is left out with all that depends on it: a missing policy or group may have had a `Deny`. An
//! account that is left out is also disabled if an earlier import has made it, since its rights may have narrowed since.
//!
//! The settings keep a digest of each imported entry, so that a later import undoes no change that was made here meanwhile.

mod entry;
mod renames;

use std::collections::{BTreeMap, BTreeSet};
use std::time::UNIX_EPOCH;

use holdfast_core::error::Error;
use node_backend::request::invalid;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::credentials::Credentials;
use crate::document::Document;
use crate::group::{NAMES_MAX, StoredGroup, check_name};
use crate::iam_policy::IamPolicy;
use crate::key::{Iam, ROOT, StoredKey, check_labels};
use entry::{ABSENT, Entry, Kind};

/// The claims of a service account of one of MinIO's own users. Any other comes from LDAP or OpenID.
const PLAIN_CLAIMS: [&str; 6] =
    ["accessKey", "exp", "parent", "sa-policy", "sessionPolicy", "sessionPolicy-extracted"];

/// The entries of one file, by name.
type Entries = BTreeMap<String, Value>;

/// The files of an export.
#[derive(Default)]
pub struct MinioExport {
    policies: Entries,
    users: Entries,
    groups: Entries,
    service_accounts: Entries,
    user_mappings: Entries,
    group_mappings: Entries,
    /// What no part of the settings can hold.
    foreign: Vec<String>,
}

/// What the node knows beside its settings.
pub struct Receiver<'a> {
    pub root_name: Option<&'a str>,
    /// Errors if the node would not accept these credentials.
    pub check: &'a (dyn Fn(&Credentials) -> Result<(), Error> + Sync),
    /// Random. The own ids of new keys follow from it.
    pub seed: [u8; 16],
    pub now_unix_ms: u64,
}

/// The names of the entries that the settings now have as the export does.
#[derive(Default)]
pub struct Imported {
    pub policies: BTreeSet<String>,
    pub groups: BTreeSet<String>,
    pub users: BTreeSet<String>,
    pub service_accounts: BTreeSet<String>,
    /// Each of the others, with the reason.
    pub left_out: Vec<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct User {
    secret_key: String,
    status: String,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
struct Group {
    status: String,
    members: Option<Vec<String>>,
    #[serde(rename = "version")]
    _version: Value,
    #[serde(rename = "updatedAt")]
    _updated_at: Value,
}

#[derive(Deserialize)]
struct Mapping {
    /// Names, joined by commas.
    policy: String,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
struct ServiceAccount {
    parent: String,
    secret_key: String,
    groups: Option<Vec<String>>,
    claims: Option<Entries>,
    session_policy: Value,
    status: String,
    name: String,
    description: String,
    expiration: Option<String>,
    #[serde(rename = "accessKey")]
    _access_key: Value,
}

struct Import<'a> {
    export: &'a MinioExport,
    receiver: &'a Receiver<'a>,
    document: &'a mut Document,
    done: Imported,
    /// The entries that stay as they were changed here. Until the end they count as done, so that others may depend on them.
    unchanged: Vec<(Kind, String)>,
}

impl MinioExport {
    /// From the files of its archive, by their paths.
    pub fn parse(files: BTreeMap<String, Vec<u8>>) -> Result<Self, Error> {
        if !files.keys().any(|path| path.starts_with("iam-assets/")) {
            return Err(invalid(
                "the archive has no directory iam-assets: make it with `mc admin cluster iam export`",
            ));
        }
        let mut export = Self::default();
        for (path, bytes) in files {
            // The parser's own message may quote a secret.
            let entries = serde_json::from_slice::<Option<Entries>>(&bytes).map(Option::unwrap_or_default);
            let entries =
                entries.map_err(|error| invalid(format!("{path:?} is invalid in line {}", error.line())));
            match path.strip_prefix("iam-assets/").unwrap_or_default() {
                "policies.json" => export.policies = entries?,
                "users.json" => export.users = entries?,
                "groups.json" => export.groups = entries?,
                "svcaccts.json" => export.service_accounts = entries?,
                "user_mappings.json" => export.user_mappings = entries?,
                "group_mappings.json" => export.group_mappings = entries?,
                "stsuser_mappings.json" => {
                    export.foreign.extend(entries?.keys().map(|name| of_provider("user", name)));
                }
                _ if entries.is_ok_and(|entries| entries.is_empty()) => {}
                _ => export.foreign.push(format!("the file {path:?}: it is unknown")),
            }
        }
        let groups = export.group_mappings.keys().filter(|name| !export.groups.contains_key(*name));
        export.foreign.extend(groups.map(|name| of_provider("group", name)));
        Ok(export)
    }

    /// Replaces only the entries that an earlier import has made and nobody has changed here since, and removes none.
    pub fn apply(&self, document: &mut Document, receiver: &Receiver<'_>) -> Imported {
        let mut import =
            Import { export: self, receiver, document, done: Imported::default(), unchanged: Vec::new() };
        import.done.policies = import.each(Kind::Policy, &self.policies, Import::policy);
        import.done.groups = import.each(Kind::Group, &self.groups, Import::group);
        import.done.users = import.each(Kind::User, &self.users, Import::user);
        import.done.service_accounts =
            import.each(Kind::ServiceAccount, &self.service_accounts, Import::service_account);
        import.done.left_out.extend(self.foreign.clone());
        for (kind, name) in &import.unchanged {
            let names = match kind {
                Kind::Policy => &mut import.done.policies,
                Kind::Group => &mut import.done.groups,
                Kind::User => &mut import.done.users,
                Kind::ServiceAccount => &mut import.done.service_accounts,
            };
            names.remove(name);
        }
        import.done
    }
}

impl Import<'_> {
    /// Answers the names of the entries that `take` has stored.
    fn each(
        &mut self,
        kind: Kind,
        entries: &Entries,
        take: fn(&mut Self, &str, &Value) -> Result<(), Error>,
    ) -> BTreeSet<String> {
        let names = entries
            .iter()
            .filter(|(name, entry)| self.merge(kind, name, &|import| take(import, name, entry)));
        names.map(|(name, _)| name.clone()).collect()
    }

    /// Writes one entry by `take`, unless that would undo a change that was made here. Answers whether others may depend on it.
    fn merge(&mut self, kind: Kind, name: &str, take: &dyn Fn(&mut Self) -> Result<(), Error>) -> bool {
        let label = kind.label(name);
        let base = self.document.imports.get(&label).map_or(ABSENT, String::as_str).to_owned();
        let here = self.read(kind, name);
        let is_edited = base != here.digest();
        let was_imported = base != ABSENT;
        let failure = match take(self).map(|()| self.read(kind, name)) {
            Ok(there) if is_edited && base == there.digest() => {
                let change = if here.exists() { "changed" } else { "removed" };
                self.restore(name, here);
                self.done
                    .left_out
                    .push(format!("{label}: it was {change} here since an import, and stays so"));
                self.unchanged.push((kind, name.to_owned()));
                return true;
            }
            Ok(there) if is_edited && there.digest() != here.digest() => {
                self.restore(name, here);
                invalid(match was_imported {
                    true => {
                        "it was changed both here and at MinIO since an import, so make it the same on both"
                    }
                    false => "another of that name was made here, and stays: remove that to import this one",
                })
            }
            Ok(there) if let Some(missing) = there.missing_in(self.document) => {
                self.restore(name, here);
                invalid(format!("its {missing} was removed here"))
            }
            Ok(there) => {
                self.document.removed.remove(&format!("{} {name}", kind.name()));
                self.document.imports.insert(label, there.digest());
                return true;
            }
            Err(error) => error,
        };
        let is_disabled = was_imported && self.disable(kind, name);
        let remark = if is_disabled { ", and the existing one is now disabled" } else { "" };
        self.done.left_out.push(format!("{label}: {}{remark}", failure.message));
        if is_disabled && !is_edited {
            self.document.imports.insert(label, self.read(kind, name).digest());
        }
        false
    }

    fn read(&self, kind: Kind, name: &str) -> Entry {
        match kind {
            Kind::Policy => Entry::Policy(self.document.policies.get(name).cloned()),
            Kind::Group => Entry::Group(self.document.groups.get(name).cloned()),
            Kind::User | Kind::ServiceAccount => {
                Entry::Account(self.account(name).map(|id| Box::new(self.document.keys[&id].clone())))
            }
        }
    }

    /// Takes back the write of one entry.
    fn restore(&mut self, name: &str, entry: Entry) {
        fn set<T>(table: &mut BTreeMap<String, T>, name: &str, value: Option<T>) {
            table.remove(name);
            table.extend(value.map(|value| (name.to_owned(), value)));
        }
        match entry {
            Entry::Policy(text) => set(&mut self.document.policies, name, text),
            Entry::Group(group) => set(&mut self.document.groups, name, group),
            Entry::Account(key) => {
                let id = self.account(name).expect("it was just stored");
                set(&mut self.document.keys, &id, key.map(|key| *key));
            }
        }
    }

    /// Answers whether there is such an account.
    fn disable(&mut self, kind: Kind, name: &str) -> bool {
        let iam = self.account(name).and_then(|id| self.document.keys.get_mut(&id)?.iam.as_mut());
        iam.filter(|iam| Kind::of(iam) == kind).map(|iam| iam.disabled = true).is_some()
    }

    fn policy(&mut self, name: &str, entry: &Value) -> Result<(), Error> {
        check_name("policy", name)?;
        let text = entry.to_string();
        let new = IamPolicy::parse(&text)?;
        let old = self.document.policy(name).and_then(|text| IamPolicy::parse(&text).ok());
        if old.is_some_and(|old| old.statements == new.statements) {
            return Ok(());
        }
        let members = self.document.groups_of(name).flat_map(|group| self.document.members_of(group));
        self.check_only_exported(self.document.users_of(name).chain(members))?;
        self.document.policies.insert(name.to_owned(), text);
        Ok(())
    }

    fn group(&mut self, name: &str, entry: &Value) -> Result<(), Error> {
        check_name("group", name)?;
        let Group { status, .. } = fields(entry)?;
        let policies = self.policies(self.export.group_mappings.get(name))?;
        let group = StoredGroup { policies, disabled: is_disabled(&status)? };
        if self.document.groups.get(name) != Some(&group) {
            self.check_only_exported(self.document.members_of(name))?;
        }
        self.document.groups.insert(name.to_owned(), group);
        Ok(())
    }

    fn user(&mut self, name: &str, entry: &Value) -> Result<(), Error> {
        let User { secret_key, status } = fields(entry)?;
        let is_member =
            |group: &Value| group["members"].as_array().is_some_and(|all| all.iter().any(|it| it == name));
        let groups = self.export.groups.iter().filter(|(_, group)| is_member(group));
        let groups = BTreeSet::from_iter(groups.map(|(name, _)| name.clone()));
        if let Some(group) = groups.difference(&self.done.groups).next() {
            return Err(invalid(format!("its group {group:?} is left out")));
        }
        if groups.len() > NAMES_MAX {
            return Err(invalid("a user has at most 100 groups"));
        }
        let policies = self.policies(self.export.user_mappings.get(name))?;
        let iam = Iam { policies, groups, disabled: is_disabled(&status)?, ..Iam::default() };
        self.store(
            Credentials::new(name, &secret_key)?,
            iam,
            StoredKey { name: name.to_owned(), ..StoredKey::default() },
        )
    }

    fn service_account(&mut self, name: &str, entry: &Value) -> Result<(), Error> {
        let account: ServiceAccount = fields(entry)?;
        let claims = account.claims.unwrap_or_default();
        if !claims.keys().all(|claim| PLAIN_CLAIMS.contains(&&**claim)) {
            return Err(invalid("it belongs to a user of LDAP or OpenID"));
        }
        let parent = self.parent(&account.parent)?;
        // MinIO adds the policies of the groups that the account was made with.
        let of_parent = self.document.keys.get(&parent).and_then(|key| key.iam.as_ref());
        let is_joined = |group: &String| of_parent.is_some_and(|iam| iam.groups.contains(group));
        if let Some(group) = account.groups.iter().flatten().find(|group| !is_joined(group)) {
            return Err(invalid(format!("it has the group {group:?}, and its user does not")));
        }
        // Without its claim, MinIO denies the account everything.
        if !claims.contains_key("sa-policy") {
            return Err(invalid("it does not say whether it has a policy of its own"));
        }
        let own = &account.session_policy;
        let is_inherited = own.is_null() || own["Version"] == "" && own["Statement"].is_null();
        let policy = (!is_inherited).then(|| own.to_string());
        policy.iter().try_for_each(|text| IamPolicy::parse(text).map(drop))?;
        let key = StoredKey {
            name: if account.name.is_empty() { name.to_owned() } else { account.name },
            expires_unix_ms: account.expiration.as_deref().map(expiry_unix_ms).transpose()?.flatten(),
            ..StoredKey::default()
        };
        check_labels(&key.name, &account.description)?;
        let iam = Iam {
            parent: Some(parent),
            policy,
            description: account.description,
            disabled: is_disabled(&account.status)?,
            ..Iam::default()
        };
        self.store(Credentials::new(name, &account.secret_key)?, iam, key)
    }

    /// The own id of a service account's user.
    fn parent(&self, name: &str) -> Result<String, Error> {
        if self.export.users.contains_key(name) {
            let id = self.account(name).filter(|_| self.done.users.contains(name));
            return id.ok_or_else(|| invalid(format!("its user {name:?} is left out")));
        }
        if self.receiver.root_name == Some(name) {
            return Ok(ROOT.to_owned());
        }
        Err(invalid(format!("its user {name:?} is neither in the export nor this store's root user")))
    }

    /// MinIO ignores a name without a policy. Here it might be another policy's.
    fn policies(&self, mapping: Option<&Value>) -> Result<BTreeSet<String>, Error> {
        let listed = mapping.map(fields::<Mapping>).transpose()?.map(|it| it.policy).unwrap_or_default();
        let names = listed.split(',').map(str::trim).filter(|name| self.export.policies.contains_key(*name));
        let names = BTreeSet::from_iter(names.map(str::to_owned));
        match names.difference(&self.done.policies).next() {
            Some(name) => Err(invalid(format!("its policy {name:?} is left out"))),
            None if names.len() > NAMES_MAX => Err(invalid("a user or group has at most 100 policies")),
            None => Ok(names),
        }
    }

    /// Errors if a change would reach one of these users although the export does not have it.
    fn check_only_exported<'n>(&self, mut users: impl Iterator<Item = &'n String>) -> Result<(), Error> {
        match users.find(|name| !self.export.users.contains_key(*name)) {
            Some(name) => Err(invalid(format!(
                "it would change the rights of {name:?}, who is not in the export: remove or detach that user here"
            ))),
            None => Ok(()),
        }
    }

    /// An existing account keeps its own id, and so its service accounts and the ownership of its objects.
    fn store(&mut self, credentials: Credentials, iam: Iam, key: StoredKey) -> Result<(), Error> {
        (self.receiver.check)(&credentials)?;
        let root_name = self.receiver.root_name.unwrap_or(ROOT);
        let of_parent = iam.parent.as_ref().map(|parent| self.document.username(parent, root_name));
        self.document.check_renames(&iam, of_parent.unwrap_or(&credentials.id))?;
        let new_id = blake3::hash(&[&self.receiver.seed, credentials.id.as_bytes()].concat()).to_hex()[..20]
            .to_owned();
        let id = self.account(&credentials.id).unwrap_or(new_id);
        let old = self.document.keys.get(&id);
        if old.is_some_and(|old| old.iam.is_none() || old.parent() != iam.parent.as_deref()) {
            return Err(invalid("another key has this access key id"));
        }
        let key = StoredKey {
            role: "data".to_owned(),
            created_unix_ms: old.map_or(self.receiver.now_unix_ms, |old| old.created_unix_ms),
            data_key: old.and_then(|old| old.data_key.clone()),
            s3: Some(credentials),
            iam: Some(Iam { configures: true, ..iam }),
            ..key
        };
        self.document.keys.insert(id, key);
        Ok(())
    }

    /// The own id of the key with this access key id.
    fn account(&self, name: &str) -> Option<String> {
        self.document.key_named(name).map(|(id, _)| id.clone())
    }
}

fn fields<T: DeserializeOwned>(entry: &Value) -> Result<T, Error> {
    T::deserialize(entry).map_err(|error| match error.to_string() {
        text if text.starts_with("unknown field") || text.starts_with("missing field") => invalid(text),
        // The parser's own message may quote a secret.
        _ => invalid("one of its fields has the wrong type"),
    })
}

/// Reads the status of a user, a group or a service account.
pub fn is_disabled(status: &str) -> Result<bool, Error> {
    match status {
        "enabled" | "on" => Ok(false),
        "disabled" | "off" => Ok(true),
        _ => Err(invalid("a status is enabled or disabled")),
    }
}

/// `None`: never, which MinIO writes as 1970 or as Go's zero time.
fn expiry_unix_ms(text: &str) -> Result<Option<u64>, Error> {
    if text.starts_with("0001-01-01T") {
        return Ok(None);
    }
    let time = crate::moment::parse_time(text)
        .map_err(|_| invalid(format!("its expiration {text:?} is not a time")))?;
    Ok(Some(time.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64)
        .filter(|unix_ms| *unix_ms > 0))
}

fn of_provider(kind: &str, name: &str) -> String {
    format!("the policies of {kind} {name:?}: it is one of LDAP or OpenID")
}
