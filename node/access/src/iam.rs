//! The changes behind MinIO's admin API. A user is an imported key with policies, and a service account one with a parent.
//!
//! Start scripts run again, so repeating a change succeeds.

use std::collections::BTreeSet;

use holdfast_core::error::{Code, Error};
use holdfast_proto::v1;
use node_backend::request::invalid;
use node_settings::credentials::Credentials;
use node_settings::document::Document;
use node_settings::iam_policy::{IamPolicy, built_in};
use node_settings::key::{Iam, ROOT, StoredKey};

use crate::authenticator::Authenticator;
use crate::authorizer::Authorizer;
use crate::context::RequestContext;
use crate::editor::{KEY_NAME_BYTES_MAX, SettingsEditor};

const DESCRIPTION_BYTES_MAX: usize = 1024;
const USER_POLICIES_MAX: usize = 100;
pub const NO_USER: Error = Error::new(Code::NotFound, "there is no such user");
pub const NO_POLICY: Error = Error::new(Code::NotFound, "there is no such policy");

/// For one request of an administrator.
pub struct IamEditor<'a> {
    editor: SettingsEditor<'a>,
    context: &'a RequestContext,
    authorizer: &'a Authorizer,
    authenticator: &'a Authenticator,
}

/// A user or a service account, by its access key id.
#[derive(Clone, Copy)]
pub enum Account<'a> {
    User(&'a str),
    Service(&'a str),
}

/// `None` leaves a field as it is.
#[derive(Default)]
pub struct AccountChange {
    pub secret: Option<String>,
    pub disabled: Option<bool>,
    pub name: Option<String>,
    pub description: Option<String>,
    pub policy: Option<String>,
    /// 0: never.
    pub expires_unix_ms: Option<u64>,
}

/// What becomes of a user's policies.
#[derive(Clone, Copy)]
pub enum Attach {
    Set,
    Add,
    Remove,
}

impl AccountChange {
    /// For the audit log, so without the secret.
    fn describe(&self, account: &str) -> String {
        let fields = [
            self.secret.as_ref().map(|_| "secret"),
            self.disabled.map(|disabled| if disabled { "disabled" } else { "enabled" }),
            self.name.as_ref().map(|_| "name"),
            self.description.as_ref().map(|_| "description"),
            self.policy.as_ref().map(|_| "policy"),
            self.expires_unix_ms.map(|_| "expiry"),
        ];
        format!("{account}: {}", Vec::from_iter(fields.into_iter().flatten()).join(", "))
    }
}

impl<'a> Account<'a> {
    /// Its key's own id, and its key.
    pub fn find(self, document: &Document) -> Result<(&String, &StoredKey), Error> {
        let is_user = matches!(self, Self::User(_));
        let found = document
            .key_named(self.name())
            .and_then(|(id, imported)| imported.and(document.keys.get_key_value(id)));
        let absent =
            if is_user { NO_USER } else { Error::new(Code::NotFound, "there is no such service account") };
        found.filter(|(_, key)| key.iam.is_some() && key.parent().is_none() == is_user).ok_or(absent)
    }

    fn name(self) -> &'a str {
        let (Self::User(name) | Self::Service(name)) = self;
        name
    }
}

impl<'a> IamEditor<'a> {
    /// Errors unless the caller is an administrator. A session must not make credentials that outlast it.
    pub fn new(context: &'a RequestContext, authorizer: &'a Authorizer) -> Result<Self, Error> {
        authorizer.check_editor(context)?;
        if context.principal.identity().is_some_and(|identity| identity.is_session) {
            return Err(authorizer.logged(
                &context.principal,
                Error::new(Code::Forbidden, "temporary credentials cannot manage users and policies"),
            ));
        }
        let authenticator = authorizer
            .authenticator
            .as_ref()
            .ok_or_else(|| invalid("users and policies need a secured cluster"))?;
        Ok(Self {
            editor: SettingsEditor::new(context, authorizer, None),
            context,
            authorizer,
            authenticator,
        })
    }

    pub async fn document(&self) -> Result<Document, Error> {
        self.editor.document().await
    }

    /// The parent of a user's service accounts, or without a name of the caller's.
    pub fn parent(&self, user: &str, document: &Document) -> Result<String, Error> {
        let id = match user {
            "" => self.context.principal.actor().trim_start_matches("key:"),
            _ if self.authenticator.root.as_ref().is_some_and(|root| root.id == user) => ROOT,
            _ => document.key_named(user).ok_or(NO_USER)?.0,
        };
        match document.keys.get(id).and_then(StoredKey::parent) {
            Some(_) => Err(invalid("a service account cannot have service accounts: name a user")),
            None => Ok(id.to_owned()),
        }
    }

    /// The access key id of such a parent.
    pub fn name_of(&self, parent: &str, document: &Document) -> String {
        let credentials = document.keys.get(parent).map_or(&self.authenticator.root, |key| &key.s3);
        credentials.as_ref().map_or(parent, |it| &it.id).to_owned()
    }

    /// Creates an account, or changes a user that exists. A service account belongs to `user`.
    pub async fn put(&self, account: Account<'_>, user: &str, change: &AccountChange) -> Result<(), Error> {
        let (name, id) = (account.name(), self.random()[..20].to_owned());
        let credentials = Credentials::new(name, change.secret.as_deref().unwrap_or_default())?;
        self.change("add account", &change.describe(name), &|document| {
            let parent =
                matches!(account, Account::Service(_)).then(|| self.parent(user, document)).transpose()?;
            let before = account.find(document).ok().map(|(_, key)| key.clone()).filter(|_| parent.is_some());
            if document.key_named(name).is_none() {
                let (s3, iam) = (Some(credentials.clone()), Some(Iam { parent, ..Iam::default() }));
                let key = StoredKey {
                    name: name.to_owned(),
                    role: "data".to_owned(),
                    created_unix_ms: self.now_unix_ms(),
                    s3,
                    iam,
                    ..StoredKey::default()
                };
                document.keys.insert(id.clone(), key);
            } else if !account.find(document).is_ok_and(|(_, key)| key.parent() == parent.as_deref()) {
                return Err(invalid("another key has this access key id: remove that first"));
            }
            self.apply(account, change, document)?;
            // A start script must not undo the rotation of a leaked secret.
            match before {
                Some(before) if before != *account.find(document)?.1 => {
                    Err(invalid("this service account exists with other settings: edit or remove it"))
                }
                _ => Ok(()),
            }
        })
        .await
    }

    pub async fn update(&self, account: Account<'_>, change: &AccountChange) -> Result<(), Error> {
        self.change("edit account", &change.describe(account.name()), &|document| {
            self.apply(account, change, document)
        })
        .await
    }

    /// With its service accounts and sessions.
    pub async fn remove(&self, account: Account<'_>) -> Result<(), Error> {
        let name = account.find(&self.document().await?)?.0.clone();
        self.editor
            .revoke_key(v1::DeleteByName { request_id: self.request_id().to_vec().into(), name })
            .await
            .map(drop)
    }

    pub async fn attach(&self, user: &str, named: &BTreeSet<String>, how: Attach) -> Result<(), Error> {
        let action = match how {
            Attach::Set => "set policies",
            Attach::Add => "attach policies",
            Attach::Remove => "detach policies",
        };
        let target = format!("{user}: {}", Vec::from_iter(named.iter().cloned()).join(", "));
        self.change(action, &target, &|document| {
            named.iter().try_for_each(|name| document.policy(name).map(drop).ok_or(NO_POLICY))?;
            let policies = &mut key_mut(Account::User(user), document)?.iam.get_or_insert_default().policies;
            *policies = match how {
                Attach::Set => named.clone(),
                Attach::Add => &*policies | named,
                Attach::Remove => &*policies - named,
            };
            if policies.len() > USER_POLICIES_MAX {
                Err(invalid("a user has at most 100 policies"))
            } else {
                Ok(())
            }
        })
        .await
    }

    pub async fn put_policy(&self, name: &str, text: &str) -> Result<(), Error> {
        if !(1..=KEY_NAME_BYTES_MAX).contains(&name.len())
            || name.contains(|c: char| c == ',' || c.is_control())
            || name.trim() != name
        {
            return Err(invalid("a policy's name has 1 to 128 bytes, without commas or control characters"));
        }
        if IamPolicy::parse(text)?.promises_more() {
            tracing::warn!(
                policy = name,
                "this policy grants only its actions on objects: changing a bucket's settings needs consoleAdmin"
            );
        }
        self.change("set policy", name, &|document| {
            document.policies.insert(name.to_owned(), text.to_owned());
            document.removed.remove(&format!("policy {name}"));
            Ok(())
        })
        .await
    }

    pub async fn remove_policy(&self, name: &str) -> Result<(), Error> {
        self.change("delete policy", name, &|document| {
            if let Some(user) = document.users_of(name).next() {
                return Err(invalid(format!("the policy is in use: detach it from {user} first")));
            }
            match document.policies.remove(name) {
                Some(_) => self.editor.remember_removal(document, format!("policy {name}")),
                None if built_in(name).is_some() => {
                    return Err(invalid("a built-in policy cannot be removed"));
                }
                None => {}
            }
            Ok(())
        })
        .await
    }

    /// 32 hex digits.
    pub fn random(&self) -> String {
        hex::encode(self.request_id())
    }

    fn apply(
        &self,
        account: Account<'_>,
        change: &AccountChange,
        document: &mut Document,
    ) -> Result<(), Error> {
        let key = key_mut(account, document)?;
        if let Some(secret) = &change.secret {
            self.authenticator.check_import(key.s3.insert(Credentials::new(account.name(), secret)?))?;
        }
        match change.expires_unix_ms {
            Some(at @ 1..) if at <= self.now_unix_ms() => {
                return Err(invalid("a key must expire in the future"));
            }
            Some(at) => key.expires_unix_ms = (at > 0).then_some(at),
            None => {}
        }
        let iam = key.iam.get_or_insert_default();
        for (field, given, max) in [
            (&mut key.name, &change.name, KEY_NAME_BYTES_MAX),
            (&mut iam.description, &change.description, DESCRIPTION_BYTES_MAX),
        ] {
            match given {
                Some(text) if text.len() > max || text.contains(char::is_control) => {
                    return Err(invalid(
                        "a name has at most 128 bytes and a description 1024, without control characters",
                    ));
                }
                Some(text) => field.clone_from(text),
                None => {}
            }
        }
        (iam.disabled, iam.policy) =
            (change.disabled.unwrap_or(iam.disabled), change.policy.clone().or(iam.policy.take()));
        document.caller_of(account.find(document)?.1).map(drop)
    }

    async fn change(
        &self,
        action: &'static str,
        name: &str,
        change: &(dyn Fn(&mut Document) -> Result<(), Error> + Sync),
    ) -> Result<(), Error> {
        self.editor.change(action, name, &self.request_id(), change).await.map(drop)
    }

    fn request_id(&self) -> [u8; 16] {
        self.authorizer.backend.fresh_upload_id().to_bytes()
    }

    fn now_unix_ms(&self) -> u64 {
        self.authorizer.backend.ambient().unix_ms()
    }
}

fn key_mut<'d>(account: Account<'_>, document: &'d mut Document) -> Result<&'d mut StoredKey, Error> {
    let id = account.find(document)?.0.clone();
    Ok(document.keys.get_mut(&id).expect("it was just found"))
}
