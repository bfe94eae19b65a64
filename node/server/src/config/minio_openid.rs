//! Refuses `MINIO_IDENTITY_OPENID_*`, with the command that adds the same provider as an issuer.
//!
//! MinIO takes policies from a claim, and Holdfast has rules, so the variables cannot be honoured as they are.

use std::collections::BTreeMap;

use super::minio::unquoted;

const CONFIG_URL: &str = "IDENTITY_OPENID_CONFIG_URL";
const DISCOVERY_PATH: &str = "/.well-known/openid-configuration";

/// `variables` lack their `MINIO_`. `None`: they name no provider.
pub(super) fn refusal(variables: &BTreeMap<String, String>) -> Option<String> {
    // Each further provider's variables end with its name.
    let commands = Vec::from_iter(variables.iter().filter_map(|(name, url)| {
        let suffix = name.strip_prefix(CONFIG_URL)?;
        let client_id = variables.get(&format!("IDENTITY_OPENID_CLIENT_ID{suffix}"));
        Some(command(suffix, unquoted(url), client_id.map_or("CLIENT_ID", |id| unquoted(id))))
    }));
    (!commands.is_empty()).then(|| {
        format!(
            "MINIO_IDENTITY_OPENID_* is not supported: unset these variables, start the server, and run `{}`. Users then get \
             their rights from bucket rules, and the console needs a public client: see docs/sign-in.md",
            commands.join("` and `")
        )
    })
}

fn command(suffix: &str, discovery_url: &str, client_id: &str) -> String {
    let name = suffix.trim_start_matches('_').to_ascii_lowercase().replace('_', "-");
    let name = if name.is_empty() { "default" } else { &name };
    let url = discovery_url.split(DISCOVERY_PATH).next().unwrap_or_default();
    format!("holdfast issuer set {name} --url {} --audience {} --console", quoted(url), quoted(client_id))
}

/// The text as one word for a shell.
fn quoted(text: &str) -> String {
    let is_plain = !text.is_empty()
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b":/._-@".contains(&byte));
    if is_plain { text.to_owned() } else { format!("'{}'", text.replace('\'', r"'\''")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_provider_gets_its_command_without_its_secret() {
        let variables = [
            ("IDENTITY_OPENID_CONFIG_URL", "https://id.test/realms/a/.well-known/openid-configuration"),
            ("IDENTITY_OPENID_CLIENT_ID", "'my app'"),
            ("IDENTITY_OPENID_CLIENT_SECRET", "hunter2"),
            ("IDENTITY_OPENID_CONFIG_URL_PRIMARY_IAM", "https://b.test/.well-known/openid-configuration"),
        ];
        let message =
            refusal(&variables.map(|(name, value)| (name.to_owned(), value.to_owned())).into()).unwrap();
        assert!(message.contains(
            "`holdfast issuer set default --url https://id.test/realms/a --audience 'my app' --console`"
        ));
        assert!(message.contains(
            "`holdfast issuer set primary-iam --url https://b.test --audience CLIENT_ID --console`"
        ));
        assert!(!message.contains("hunter2"));
        assert_eq!(refusal(&BTreeMap::new()), None);
    }
}
