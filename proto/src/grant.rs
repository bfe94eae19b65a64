//! A grant's recipient on the wire.

use holdfast_core::access::Recipient;
use holdfast_core::error::Invalid;

use crate::v1;

impl From<Recipient> for v1::Recipient {
    fn from(to: Recipient) -> Self {
        match to {
            Recipient::User(user) => Self { user, ..Self::default() },
            Recipient::Email(email) => Self { email, ..Self::default() },
            Recipient::Group { claim, value } => Self { claim, value, ..Self::default() },
            _ => Self::default(),
        }
    }
}

impl TryFrom<v1::Recipient> for Recipient {
    type Error = Invalid;

    fn try_from(v1::Recipient { user, email, claim, value }: v1::Recipient) -> Result<Self, Invalid> {
        match [&user, &email, &claim, &value].map(|text| !text.is_empty()) {
            [true, false, false, false] => Ok(Self::User(user)),
            [false, true, false, false] => Ok(Self::Email(email)),
            [false, false, true, true] => Ok(Self::Group { claim, value }),
            _ => {
                Err(Invalid::new("a recipient is one of a user, an e-mail address, or a claim with a value"))
            }
        }
    }
}
