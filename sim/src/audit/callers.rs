//! Every kind of caller on every call. The other steps mostly draw a caller with some right, so that the model has something to check.

use serde::{Deserialize, Serialize};

use super::rights::{Role, USERS, Who};
use super::turn::Turn;
use super::{Checked, Generator, grants, links, verify_touched, watches, writes};

/// The calls that choose their own caller, or have none.
const WITHOUT_CALLER: [&str; 7] =
    ["follow", "use_grant", "session", "configure", "revoke_key", "next_hour", "provoke"];
/// A generator gives up where its inputs do not fit, and is then drawn again.
const ATTEMPTS: usize = 6;

/// A kind of credential.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Caller {
    /// An admin key.
    Admin,
    /// No token.
    Anonymous,
    /// A user's JWT.
    User,
    /// A user's JWT with a grant.
    Recipient,
    /// A user's temporary S3 credentials.
    UserSession,
    /// A data key.
    Key,
    /// A data key's temporary S3 credentials.
    KeySession,
    /// A monitor key.
    Monitor,
    /// A backup key.
    Backup,
    /// A signed URL, or a signer's.
    SignedUrl,
    /// A share link.
    ShareLink,
}

impl Caller {
    const ALL: [Self; 11] = [
        Self::Admin,
        Self::Anonymous,
        Self::User,
        Self::Recipient,
        Self::UserSession,
        Self::Key,
        Self::KeySession,
        Self::Monitor,
        Self::Backup,
        Self::SignedUrl,
        Self::ShareLink,
    ];
}

/// Each call with each kind of caller, in an order in which neighbours differ in both.
pub fn pairs() -> Vec<(&'static str, Caller)> {
    let calls = || super::calls().map(|(name, _)| name).filter(|name| !WITHOUT_CALLER.contains(name));
    let round = |first| calls().zip(Caller::ALL.into_iter().cycle().skip(first));
    (0..Caller::ALL.len()).flat_map(round).collect()
}

/// Has a caller of this kind make the generator's call.
pub(super) async fn call_as(turn: &mut Turn<'_>, caller: Caller, generator: Generator) -> Checked {
    let call = std::mem::replace(&mut turn.call, "prepare");
    turn.who = Who::ADMIN;
    if turn.audit.model.stack(turn.name).object().is_none() && !turn.random.one_in(4) {
        writes::put(turn).await?;
        verify_touched(turn).await?;
    }
    if ["accept", "set_role", "revoke_grant"].contains(&call) {
        grants::make(turn).await?;
    } else if call == "revoke_share" {
        links::share_folder(turn).await?;
    }
    // Making a grant may have changed the caller to its recipient.
    turn.who = Who::ADMIN;
    let Some(who) = credential(turn, caller).await? else { return Ok(()) };
    let name = turn.name;
    turn.call = call;
    turn.named_caller = Some((who, caller));
    for _ in 0..ATTEMPTS {
        let told = turn.told.len();
        turn.who = who;
        turn.name = name;
        generator(turn).await?;
        if turn.told.len() > told {
            break;
        }
    }
    turn.named_caller = None;
    verify_touched(turn).await?;
    // Its stream would end with its session, or with a change of its link.
    watches::drop_where(turn.audit, |who| who.is_in_session || matches!(who.role, Role::Link(_))).await
}

/// Finds or makes a credential, and mostly a key that it is good for. `None`: the settings allow none.
async fn credential(turn: &mut Turn<'_>, caller: Caller) -> Result<Option<Who>, String> {
    let keys = turn.audit.model.keys.iter().enumerate();
    let with_role =
        |role: &str| Vec::from_iter(keys.clone().filter(|(_, key)| key.role == role).map(|(at, _)| at));
    let role = match caller {
        Caller::Admin => Role::Admin,
        Caller::Anonymous => Role::Anonymous,
        Caller::User | Caller::UserSession => Role::User(turn.random.index(USERS.len())),
        Caller::Key | Caller::KeySession => Role::Key(turn.random.pick(&with_role("data"))),
        Caller::Monitor => Role::Key(turn.random.pick(&with_role("monitor"))),
        Caller::Backup => Role::Key(turn.random.pick(&with_role("backup"))),
        Caller::SignedUrl | Caller::ShareLink => Role::Link(link(turn, caller == Caller::ShareLink).await?),
        Caller::Recipient => return recipient(turn).await,
    };
    let is_in_session = matches!(caller, Caller::UserSession | Caller::KeySession);
    Ok(Some(Who { role, is_in_session, ..Who::ADMIN }))
}

async fn link(turn: &mut Turn<'_>, is_share: bool) -> Result<usize, String> {
    let find =
        |turn: &Turn<'_>| turn.audit.model.links.iter().rposition(|link| link.share_id.is_some() == is_share);
    if find(turn).is_none() || turn.random.one_in(2) {
        if is_share { links::share_folder(turn).await? } else { links::sign(turn).await? }
    }
    let at = find(turn).ok_or("an administrator gets no link")?;
    turn.name = turn.audit.model.links[at].name.some_key(&mut turn.random);
    Ok(at)
}

async fn recipient(turn: &mut Turn<'_>) -> Result<Option<Who>, String> {
    for _ in 0..ATTEMPTS {
        let model = &turn.audit.model;
        for (at, loan) in model.loans.iter().enumerate().rev() {
            if let Some(role) = (0..USERS.len()).map(Role::User).find(|role| loan.admits(model, *role)) {
                turn.name = loan.path.some_key(&mut turn.random);
                return Ok(Some(Who { role, through: Some(at), ..Who::ADMIN }));
            }
        }
        turn.who = Who::ADMIN;
        grants::make(turn).await?;
    }
    Ok(None)
}
