//! The contents of `secrets.toml`, as `holdfast init` and a rotation write it.

use serde::{Deserialize, Serialize};
use toml::Value;

use crate::config::{Secrets, random_secret};

pub(crate) const SECRETS: &str = "secrets.toml";

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct SecretsFile {
    pub(crate) data_keys: Vec<String>,
    pub(crate) peer_secrets: Vec<String>,
    pub(crate) admin_keys: Vec<String>,
}

impl SecretsFile {
    pub(crate) fn random() -> Self {
        let admin_key = format!("hfk_root_{}", random_secret());
        Self {
            data_keys: vec![random_secret()],
            peer_secrets: vec![random_secret()],
            admin_keys: vec![admin_key],
        }
    }

    /// An error never quotes the text.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        Secrets::parse(text).map_err(|why| format!("{SECRETS}: {why}"))?;
        let table: toml::Table = text.parse().expect("it was just parsed");
        let list = |name: &str| {
            let values = table[name].as_array().map_or(std::slice::from_ref(&table[name]), Vec::as_slice);
            values.iter().filter_map(Value::as_str).map(str::to_owned).collect()
        };
        Ok(Self {
            data_keys: list("data-key"),
            peer_secrets: list("peer-secrets"),
            admin_keys: list("admin-keys"),
        })
    }

    /// Nodes use these secrets, and also accept the `others`.
    pub(crate) fn followed_by(&self, others: &Self) -> Self {
        Self {
            data_keys: [&self.data_keys[..], &others.data_keys].concat(),
            peer_secrets: [&self.peer_secrets[..], &others.peer_secrets].concat(),
            admin_keys: [&self.admin_keys[..], &others.admin_keys].concat(),
        }
    }

    pub(crate) fn text(&self) -> String {
        let data_key = match &self.data_keys[..] {
            [only] => Value::from(&**only),
            both => Value::from(both.to_vec()),
        };
        format!(
            "# Rules, issuers, access keys and signed URLs depend on it. Change it with `holdfast cluster rotate secrets`.\n\
             data-key = {data_key}\n\
             # Nodes present the first, and accept a second during a rotation.\n\
             peer-secrets = {}\n\
             admin-keys = {}\n",
            Value::from(self.peer_secrets.clone()),
            Value::from(self.admin_keys.clone())
        )
    }
}
