//! An issuer's settings from feature level 5. The released [`crate::Issuer`] cannot gain fields.

use holdfast_proto::v1;

/// What [`crate::Client::set_issuer_with`] takes besides the issuer. Start from the default, and set its fields.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct IssuerOptions {
    /// Tokens for these audiences are accepted too. At most 15.
    pub more_audiences: Vec<String>,
    /// The console offers the issuer for signing in, with the issuer's first audience as its client id.
    pub console: bool,
    /// The scopes that the console asks for, separated by spaces. Empty: `openid profile email`.
    pub console_scopes: String,
    /// Conditions such as `groups=ops`. A user who matches any of them is an administrator.
    pub admin: Vec<String>,
    /// Conditions such as `groups=support`. A user who matches any of them has a monitor key's rights.
    pub monitor: Vec<String>,
}

impl From<IssuerOptions> for v1::IssuerDetails {
    fn from(options: IssuerOptions) -> Self {
        let IssuerOptions { more_audiences, console, console_scopes, admin, monitor } = options;
        Self { more_audiences, console, console_scopes, admin, monitor }
    }
}

impl From<v1::IssuerDetails> for IssuerOptions {
    fn from(details: v1::IssuerDetails) -> Self {
        let v1::IssuerDetails { more_audiences, console, console_scopes, admin, monitor } = details;
        Self { more_audiences, console, console_scopes, admin, monitor }
    }
}
