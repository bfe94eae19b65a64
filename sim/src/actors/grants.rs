//! A user invites, two guests race to accept, and the user revokes: afterwards, or in the same race.
//!
//! The oracles: at most one guest wins; both lists show the grant until its revocation; once that is acknowledged, no request or
//! signed URL is served on any node, and no list shows it.

use std::time::Duration;

use holdfast::{Client, Code, Error, Grant, GrantOptions, Issuer, Role};
use tokio::time::sleep;

use super::{check_error, jwt};
use crate::client::SimClient;
use crate::fired::fire;
use crate::random::Random;

/// Not for guests, who have another role.
pub(super) const RULES: &str =
    "[[allow]]\nprefix = 'lent/'\nclaims = { role = '' }\nverbs = ['read', 'list', 'grant']\n";
const FOLDER: &str = "lent/";
/// It has no object, so a read that is allowed finds none.
const KEY: &str = "lent/a";

pub(super) async fn invite(
    web: &SimClient,
    owner: &Client,
    bucket: &str,
    issuer: &Issuer,
    random: &mut Random,
) -> Result<(), String> {
    let made =
        owner.grant(bucket, FOLDER, GrantOptions::invitation(Role::Viewer)).await.inspect_err(check_error);
    let Ok(Grant { id, invitation: Some(invitation), .. }) = made else { return Ok(()) };
    let guests = ["one", "two"].map(|name| {
        let guest = web.any(random);
        guest.set_token(&jwt(issuer, name, "guest")).expect("it is plain text");
        guest
    });
    let (races, delay) = (random.one_in(3), random.log_ms(1, 100));
    let accept =
        async |at: usize| guests[at].accept_grant(bucket, &invitation).await.inspect_err(check_error).is_ok();
    let revoke = async || {
        sleep(delay).await;
        owner.revoke_grant(bucket, &id).await.inspect_err(check_error).is_ok()
    };
    let (first, second, is_revoked) = tokio::join!(accept(0), accept(1), async { races && revoke().await });
    if first && second {
        return Err(format!("two users accepted the invitation {id}"));
    }
    let (guest, loser) = (&guests[usize::from(second)], &guests[usize::from(!second)]);
    let view = guest.through(bucket, &id).expect("a node made the id");
    let shows = |listed: Result<Vec<Grant>, Error>| {
        Some(listed.inspect_err(check_error).ok()?.iter().any(|grant| grant.id == id))
    };
    let lists =
        async || [shows(owner.grants(bucket, FOLDER).await), shows(guest.received_grants(bucket, "").await)];
    if (first || second)
        && !races
        && (lists().await.contains(&Some(false))
            || shows(loser.received_grants(bucket, "").await) == Some(true))
    {
        return Err(format!("the lists disagree with the accepted grant {id}"));
    }
    let signed = view.sign(bucket, KEY, Default::default()).await.inspect_err(check_error);
    fire("grant-used", signed.is_ok().into());
    if !is_revoked && !revoke().await {
        return Ok(());
    }
    let mut is_served = view
        .head(bucket, KEY)
        .await
        .inspect_err(check_error)
        .is_err_and(|error| *error.code() == Code::NotFound);
    if let Ok(signed) = signed {
        is_served |= web
            .follow(&signed.url, random, Duration::from_secs(3))
            .await
            .is_some_and(|response| response.status() == 404);
    }
    if is_served || lists().await.contains(&Some(true)) {
        Err(format!("the grant {id} outlives its revocation"))
    } else {
        Ok(())
    }
}
