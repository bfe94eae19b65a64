//! An issuer's further audiences, its place on the console's sign-in page, and its roles. All need feature level 5.

use std::collections::BTreeMap;

use holdfast_core::access::{Authority, ClaimCondition, Claims, DEFAULT_ISSUER, StaffRole};
use holdfast_core::error::Error;
use node_backend::request::invalid;
use serde::{Deserialize, Serialize};

use crate::issuer::{StoredIssuer, check_fetchable};

const AUDIENCES_MAX: usize = 16;
const CONDITIONS_MAX: usize = 32;
/// The limit of one further audience, and of the console's scopes together.
const TEXT_BYTES_MAX: usize = 1024;
const CONSOLE_SCOPES_DEFAULT: &str = "openid profile email";

/// The fields of `IssuerDetails` in access.proto.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct SignIn {
    pub more_audiences: Vec<String>,
    pub console: bool,
    pub console_scopes: String,
    pub admin: Vec<String>,
    pub monitor: Vec<String>,
}

/// What the console needs to sign in at an issuer. Anybody may read it.
#[derive(Serialize)]
pub struct ConsoleIssuer {
    name: String,
    url: String,
    client_id: String,
    scopes: String,
}

/// The settings by which an issuer accepts a token. Access that began with the token ends when the issuer loses either.
#[derive(Clone, Copy)]
pub struct App<'a> {
    /// The issuer's audience that the token's `aud` names.
    audience: &'a str,
    /// The issuer's audience that the token's `azp` names, or `audience` without that claim. `None`: `azp` names another client.
    client: Option<&'a str>,
}

impl App<'_> {
    /// Its part of an authority's fingerprint. No audience is empty.
    pub fn source(self) -> String {
        [self.audience, self.client.unwrap_or_default()].join("\0")
    }
}

impl SignIn {
    pub fn is_unset(&self) -> bool {
        *self == Self::default()
    }

    /// Each role with each of its conditions. The administrators' come first.
    fn conditions(&self) -> impl Iterator<Item = (StaffRole, &String)> {
        let admin = self.admin.iter().map(|condition| (StaffRole::Admin, condition));
        admin.chain(self.monitor.iter().map(|condition| (StaffRole::Monitor, condition)))
    }
}

impl StoredIssuer {
    pub fn audiences(&self) -> impl Iterator<Item = &String> {
        [&self.audience].into_iter().chain(&self.sign_in.more_audiences)
    }

    /// The app that holds a token with these claims. `None`: the token has none of the issuer's audiences.
    pub fn app_of(&self, claims: &Claims) -> Option<App<'_>> {
        let named_by = |claim: &str| {
            let named = claims.get(claim)?;
            self.audiences().find(|own| named.contains(own))
        };
        let client = named_by("azp");
        let is_addressed = |client: &&String| claims.get("aud").is_some_and(|named| named.contains(client));
        let audience = client.filter(is_addressed).or_else(|| named_by("aud"))?;
        let client = match client {
            Some(client) => Some(client.as_str()),
            None if claims.contains_key("azp") => None,
            None => Some(audience.as_str()),
        };
        Some(App { audience, client })
    }

    /// Every app whose tokens it accepts. The usual ones, whose client id is their audience, come first.
    pub fn apps(&self) -> impl Iterator<Item = App<'_>> {
        let usual = self.audiences().map(|audience| App { audience, client: Some(audience) });
        let others = self.audiences().flat_map(move |audience| {
            let own = self
                .audiences()
                .filter(move |client| *client != audience)
                .map(|client| Some(client.as_str()));
            let foreign = (!self.is_for_staff()).then_some(None);
            own.chain(foreign).map(move |client| App { audience, client })
        });
        usual.chain(others)
    }

    /// Whether it takes a token that the provider gave to this client. The audiences of an issuer for the console or with roles
    /// are client ids, and some providers list all their apps in every token's `aud`. Other issuers' audiences may name an API.
    pub fn accepts_client(&self, client: &str) -> bool {
        !self.is_for_staff() || self.audiences().any(|audience| audience == client)
    }

    fn is_for_staff(&self) -> bool {
        self.sign_in.console || self.sign_in.conditions().next().is_some()
    }

    /// The role of a user with these claims, and the authority that ends with the condition that gives it.
    pub fn role_of(&self, name: &str, claims: &Claims) -> Option<(StaffRole, Authority)> {
        let holds = |text: &str| text.parse().is_ok_and(|condition: ClaimCondition| condition.holds(claims));
        let (role, condition) = self.sign_in.conditions().find(|(_, condition)| holds(condition))?;
        Some((role, self.role_authority(name, role, self.app_of(claims)?, condition)))
    }

    /// Whether one of its roles' conditions is this authority.
    pub fn has_role_authority(&self, name: &str, authority: &Authority) -> bool {
        self.apps().any(|app| {
            let mut conditions = self.sign_in.conditions();
            conditions.any(|(role, condition)| self.role_authority(name, role, app, condition) == *authority)
        })
    }

    /// `None`: the console does not offer this issuer.
    pub fn for_console(&self, name: &str) -> Option<ConsoleIssuer> {
        let scopes = Some(&*self.sign_in.console_scopes).filter(|scopes| !scopes.is_empty());
        self.sign_in.console.then(|| ConsoleIssuer {
            name: name.to_owned(),
            url: self.url.clone(),
            client_id: self.audience.clone(),
            scopes: scopes.unwrap_or(CONSOLE_SCOPES_DEFAULT).to_owned(),
        })
    }

    /// Errors if the issuer cannot have this name among `issuers`, whose entry of that name it would replace.
    pub fn check_place(&self, name: &str, issuers: &BTreeMap<String, Self>) -> Result<(), String> {
        if name == DEFAULT_ISSUER && self.sign_in.conditions().next().is_some() {
            return Err("the issuer `default` cannot have roles, since every app that gets its tokens could use them: \
                        add an issuer with another name and a client id of its own"
                .to_owned());
        }
        let same_url = issuers.iter().filter(|(other, known)| *other != name && known.url == self.url);
        for (other, known) in same_url {
            if let Some(audience) =
                known.audiences().find(|audience| self.audiences().any(|own| own == *audience))
            {
                return Err(format!(
                    "the issuer {other} already has this url with the audience {audience:?}"
                ));
            }
        }
        Ok(())
    }

    pub(crate) fn check_sign_in(&self) -> Result<(), Error> {
        let SignIn { more_audiences, admin, monitor, .. } = &self.sign_in;
        let is_audience = |audience: &String| (1..=TEXT_BYTES_MAX).contains(&audience.len());
        if self.audiences().count() > AUDIENCES_MAX || !more_audiences.iter().all(is_audience) {
            return Err(invalid("an issuer has at most 16 audiences, of 1 to 1024 bytes each"));
        }
        if admin.len() > CONDITIONS_MAX || monitor.len() > CONDITIONS_MAX {
            return Err(invalid("a role has at most 32 conditions"));
        }
        for (_, condition) in self.sign_in.conditions() {
            condition.parse::<ClaimCondition>()?;
        }
        self.check_console()
    }

    fn check_console(&self) -> Result<(), Error> {
        let SignIn { console, console_scopes: scopes, .. } = &self.sign_in;
        if !console {
            return match scopes.is_empty() {
                true => Ok(()),
                false => Err(invalid("console scopes need an issuer that the console offers: add --console")),
            };
        }
        if !self.secret.is_empty() {
            return Err(invalid(
                "the console is a public OIDC client, so its issuer cannot have a shared secret",
            ));
        }
        check_fetchable(&self.url)
            .map_err(|cause| invalid(format!("the console cannot sign in there: {cause}")))?;
        let is_well_formed =
            scopes.len() <= TEXT_BYTES_MAX && scopes.bytes().all(|byte| (b' '..=b'~').contains(&byte));
        let has_openid = scopes.split(' ').any(|scope| scope == "openid");
        if scopes.is_empty() || is_well_formed && has_openid {
            return Ok(());
        }
        Err(invalid(
            "the console's scopes are separated by spaces, include openid, and have at most 1024 bytes of ASCII",
        ))
    }

    /// Share links hold the fingerprint too, and must outlive a rotation, so it does not depend on the data key. It depends on
    /// the token's app and the issuer's source of keys, so that replacing a wrong client id or a leaked secret ends what was signed with it.
    fn role_authority(&self, name: &str, role: StaffRole, app: App<'_>, condition: &str) -> Authority {
        let app = app.source();
        let source =
            [name, &self.url, &app, &self.jwks_url, &self.public_key, &self.secret, condition].join("\0");
        let fingerprint = blake3::derive_key("holdfast role id", source.as_bytes());
        Authority::Role(role, blake3::Hash::from(fingerprint).to_hex()[..32].to_owned())
    }
}
