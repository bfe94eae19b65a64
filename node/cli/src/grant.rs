//! `holdfast grant` and `holdfast whoami`.

use std::time::Duration;

use clap::{ArgGroup, Args, Subcommand};
use holdfast::{Code, Grant, GrantOptions, Recipient, Role};
use holdfast_core::ids::BucketName;
use serde_json::{Value, json};

use super::Connection;
use super::failure::Failure;
use super::output::{print_json, print_rows, report, time_text};
use super::target::Scope;

/// The commands on grants.
#[derive(Subcommand, Clone, Debug)]
pub enum GrantCommand {
    /// Share a file or folder, and print the grant's id or the invitation
    Create(Create),
    /// Accept an invitation as the user of your token, and print the grant's id
    Accept(Accept),
    /// List who has access under a prefix
    #[command(alias = "ls")]
    List(List),
    /// Make a grant's recipient a viewer or an editor
    SetRole(SetRole),
    /// Revoke one grant or invitation
    Revoke(Revoke),
}

/// `holdfast grant create`.
#[derive(Args, Clone, Debug)]
#[command(group = ArgGroup::new("to").required(true))]
pub struct Create {
    /// A file, or a folder with its final /
    #[arg(value_name = "BUCKET/PATH")]
    scope: Scope,
    /// For the user with this `sub`
    #[arg(long, value_name = "SUB", group = "to")]
    user: Option<String>,
    /// For the user with this verified address
    #[arg(long, value_name = "ADDRESS", group = "to")]
    email: Option<String>,
    /// For all users with this value in a claim
    #[arg(long, value_name = "CLAIM=VALUE", group = "to", value_parser = parse_group)]
    group: Option<Recipient>,
    /// For the first user who accepts it within 7 days
    #[arg(long, group = "to")]
    invite: bool,
    /// viewer or editor
    #[arg(long, default_value = "viewer")]
    role: Role,
    /// How long the grant lasts, such as 30d, or a date [default: until it is revoked]
    #[arg(long, visible_alias = "expires", value_name = "TIME", value_parser = super::moment::parse_lifetime)]
    expires_in: Option<Duration>,
    /// A viewer reads only the file's present bytes, never a later file of this name
    #[arg(long)]
    pin: bool,
    /// The recipient's issuer [default: your own, or `default`]
    #[arg(long, value_name = "NAME")]
    issuer: Option<String>,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connection: Connection,
}

/// `holdfast grant accept`.
#[derive(Args, Clone, Debug)]
pub struct Accept {
    /// Its bucket
    #[arg(value_parser = BucketName::new)]
    bucket: BucketName,
    /// As `grant create --invite` prints it
    invitation: String,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connection: Connection,
}

/// `holdfast grant list`.
#[derive(Args, Clone, Debug)]
pub struct List {
    /// The bucket and an optional key prefix
    #[arg(value_name = "BUCKET[/PREFIX]")]
    scope: Scope,
    /// List the grants for the user of your token instead
    #[arg(long)]
    received: bool,
    /// Print a JSON array
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connection: Connection,
}

/// `holdfast grant set-role`.
#[derive(Args, Clone, Debug)]
pub struct SetRole {
    /// Its bucket
    #[arg(value_parser = BucketName::new)]
    bucket: BucketName,
    /// As `grant list` prints it
    id: String,
    /// viewer or editor
    role: Role,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connection: Connection,
}

/// `holdfast grant revoke`.
#[derive(Args, Clone, Debug)]
pub struct Revoke {
    /// Its bucket
    #[arg(value_parser = BucketName::new)]
    bucket: BucketName,
    /// As `grant list` prints it
    id: String,
    #[command(flatten)]
    connection: Connection,
}

/// `holdfast whoami`.
#[derive(Args, Clone, Debug)]
pub struct Whoami {
    /// The bucket, whose settings name the claims for addresses and groups
    #[arg(value_parser = BucketName::new)]
    bucket: BucketName,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connection: Connection,
}

impl GrantCommand {
    pub(super) async fn run(&self) -> Result<(), Failure> {
        let (bucket, grant, json) = match self {
            Self::Create(create) => (&create.scope.bucket, create.run().await?, create.json),
            Self::Accept(Accept { bucket, invitation, json, connection }) => {
                (bucket, connection.client()?.accept_grant(bucket.as_str(), invitation.trim()).await?, *json)
            }
            Self::SetRole(SetRole { bucket, id, role, json, connection }) => {
                let changed = connection.client()?.set_grant_role(bucket.as_str(), id.trim(), *role).await;
                (bucket, changed.map_err(Failure::of_settings)?, *json)
            }
            Self::List(List { scope: Scope { bucket, prefix }, received, json, connection }) => {
                let (client, bucket) = (connection.client()?, bucket.as_str());
                let grants = if *received {
                    client.received_grants(bucket, prefix).await?
                } else {
                    client.grants(bucket, prefix).await?
                };
                return print_rows(
                    grants.iter().map(|grant| row(bucket, grant)).collect(),
                    &["id", "path", "role", "to", "creator", "expires"],
                    *json,
                );
            }
            Self::Revoke(Revoke { bucket, id, connection }) => {
                if connection.client()?.revoke_grant(bucket.as_str(), id.trim()).await? {
                    return Ok(());
                }
                let message = format!("{bucket} has no such grant: it may be revoked already");
                return Err(Failure::of_settings(
                    holdfast_core::error::Error::owned(Code::NotFound, message).into(),
                ));
            }
        };
        eprintln!("{}", sentence(bucket.as_str(), &grant));
        report(&format!(
            "{}\n",
            if json {
                row(bucket.as_str(), &grant).to_string()
            } else {
                grant.invitation.unwrap_or(grant.id)
            }
        ));
        Ok(())
    }
}

impl Create {
    async fn run(&self) -> Result<Grant, Failure> {
        let (client, bucket, path) =
            (self.connection.client()?, self.scope.bucket.as_str(), &self.scope.prefix);
        let mut options = GrantOptions::invitation(self.role);
        options.to = self
            .user
            .clone()
            .map(Recipient::User)
            .or(self.email.clone().map(Recipient::Email))
            .or(self.group.clone());
        (options.expires_in, options.issuer) = (self.expires_in, self.issuer.clone());
        if self.pin {
            options.pin = Some(client.head(bucket, path).await?.info.version);
        }
        client.grant(bucket, path, options).await.map_err(Failure::of_settings)
    }
}

impl Whoami {
    pub(super) async fn run(&self) -> Result<(), Failure> {
        let who = self.connection.client()?.whoami(self.bucket.as_str()).await?;
        let row = json!({
            "kind": who.kind,
            "owner": who.owner,
            "issuer": who.issuer,
            "user": who.user,
            "email": who.email,
            "email_problem": who.email_problem,
            "groups": Vec::from_iter(who.groups.iter().map(|group| group.to_string().replacen("group ", "", 1))),
            "expires": who.expires_unix_ms.map(time_text),
            "enforced": who.enforced,
        });
        if self.json {
            return print_json(&row);
        }
        if let Some(problem) = &who.email_problem {
            eprintln!(
                "warning: grants by e-mail do not reach this user: {problem}. Add the claim at your provider \
                 (docs/sign-in.md), or share by invitation"
            );
        }
        print_rows(vec![row], &["kind", "owner", "email", "groups", "expires"], false)
    }
}

fn parse_group(text: &str) -> Result<Recipient, &'static str> {
    let (claim, value) = text.split_once('=').ok_or("write a claim and its value, such as teams=red")?;
    Ok(Recipient::Group { claim: claim.to_owned(), value: value.to_owned() })
}

fn recipient(grant: &Grant) -> String {
    grant.to.as_ref().map_or("invitation".to_owned(), Recipient::to_string)
}

pub(super) fn sentence(bucket: &str, grant: &Grant) -> String {
    format!("{:?} as {} of {bucket}/{}", recipient(grant), grant.role.name(), grant.path)
}

pub(super) fn row(bucket: &str, grant: &Grant) -> Value {
    json!({
        "id": grant.id,
        "bucket": bucket,
        "path": grant.path,
        "role": grant.role.name(),
        "to": recipient(grant),
        "issuer": grant.issuer,
        "pinned": grant.pinned,
        "invitation": grant.invitation,
        "creator": grant.creator,
        "created": time_text(grant.created_unix_ms),
        "expires": grant.expires_unix_ms.map(time_text),
    })
}
