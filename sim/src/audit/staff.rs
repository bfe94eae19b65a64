//! The generator of issuers' roles: a role is its own issuer's, and ends with its setting.

use holdfast_proto::v1;
use node::objects::{Principal, RequestContext};

use super::commands::for_admin;
use super::model::Refusal;
use super::rights::{Role, USERS};
use super::turn::Turn;
use super::{Checked, watches};
use crate::actors::issuer_named;

/// The user who gets the role. The first user has the same name at another issuer.
const STAFF: usize = 2;

/// Makes the second issuer's user an administrator, and an ordinary user again.
pub(super) async fn staff_role(turn: &mut Turn<'_>) -> Checked {
    let (issuer, subject, _) = USERS[STAFF];
    let expected = for_admin(turn);
    watches::drop_where(turn.audit, |_| true).await?;
    for has_role in [true, false] {
        let real = ask!(turn, Write, [], |s| {
            let admin = Vec::from_iter(has_role.then(|| format!("sub={subject}")));
            let details = Some(v1::IssuerDetails { admin, ..Default::default() });
            let request = v1::PutIssuerRequest {
                request_id: s.request_id(),
                issuer: Some(issuer_named(issuer, 0)),
                details,
            };
            s.admin.settings(&s.context)?.put_issuer(request).await
        });
        turn.expect(("set the role", has_role), expected, real.map(drop))?;
        turn.change_node();
        check_administers(turn, STAFF, has_role && expected.is_ok()).await?;
        check_administers(turn, 0, false).await?;
    }
    Ok(())
}

/// The console offers no issuer meanwhile.
async fn check_administers(turn: &mut Turn<'_>, user: usize, is_admin: bool) -> Checked {
    let token = turn.audit.model.token(Role::User(user));
    let real = ask!(turn, Read, [token], |s| {
        let mut principal = Principal::default();
        s.api.admit(&mut principal, token.as_deref(), 1).await?;
        s.admin.settings(&RequestContext::new(principal)).map(drop)?;
        Ok(s.admin.console_issuers().await?.len())
    });
    turn.expect(("administers", user), Refusal::Denied.unless(is_admin).map(|()| 0), real)
}
