//! Grants in the model, where they are called loans, and the generators that make, list, end and use them.

use std::collections::BTreeSet;

use futures_util::future::{BoxFuture, ready};
use holdfast_core::access::Recipient;
use holdfast_proto::v1;

use super::delegations::Stored;
use super::model::{Model, Name, Refusal};
use super::rights::{Link, Role, USERS, Who};
use super::settings::{Hours, Rule};
use super::turn::Turn;
use super::{CALLS, Checked, PREFIXES, links, watches};

pub(super) struct Loan {
    pub(super) id: String,
    pub(super) path: Name,
    /// Its creator's rights. The first verb is `grant`, and the token is its invitation.
    pub(super) link: Link,
    issuer: &'static str,
    to: Option<Recipient>,
    pub(super) is_revoked: bool,
}

impl Loan {
    pub(super) fn lends(&self, rule: &Rule) -> Option<String> {
        let found =
            self.link.rules.iter().flatten().find(|(audience, _)| *audience == rule.audience && !rule.owner);
        let found = found.filter(|_| rule.audience.claims.is_empty() || rule.verbs.contains(&"grant"));
        found.map(|(_, prefix)| prefix.clone())
    }

    pub(super) fn admits(&self, model: &Model, role: Role) -> bool {
        let user = if let Role::Link(at) = role { model.links[at].maker } else { role };
        self.is_for(model, user) && self.is_live(model) && self.stands(model) && !self.link.is_suspended
    }

    fn is_live(&self, model: &Model) -> bool {
        !self.is_revoked && model.hour < self.link.end_hour
    }

    fn stands(&self, model: &Model) -> bool {
        self.has(model, "grant")
            && model.rights(Who { role: self.link.maker, ..Who::ADMIN }, self.path).admitted().is_ok()
    }

    fn has(&self, model: &Model, verb: &str) -> bool {
        let mut rules = model.settings(self.path.0).allow.iter();
        self.link.rules.is_none()
            || rules.any(|rule| rule.verbs.contains(&verb) && self.lends(rule).is_some())
    }

    /// Only the role `editor` comes with a verified address.
    pub(super) fn is_for(&self, model: &Model, role: Role) -> bool {
        let Role::User(at) = role else { return false };
        let (issuer, subject, group) = USERS[at];
        issuer == self.issuer
            && self.is_trusted(model)
            && match &self.to {
                Some(Recipient::User(user)) => user == subject,
                Some(Recipient::Email(address)) => {
                    *address == format!("{subject}@app.TEST") && group == "editor"
                }
                Some(Recipient::Group { value, .. }) => value == group,
                _ => false,
            }
    }

    fn is_trusted(&self, model: &Model) -> bool {
        let trusted = &model.settings(self.path.0).grants;
        match self.to {
            Some(Recipient::Email(_)) => trusted.email.is_some(),
            Some(Recipient::Group { .. }) => !trusted.groups.is_empty(),
            _ => true,
        }
    }
}

/// Makes a call on a bucket's grants.
macro_rules! ask_grants {
    ($turn:ident, $kind:ident, $request:ident, |$session:ident, $grants:ident| $call:expr) => {
        ask!($turn, $kind, [$request], |$session| {
            let $grants = $session.api.grants(&$session.context, &$request.bucket).await?;
            $call
        })
    };
}

pub(super) async fn grant(turn: &mut Turn<'_>) -> Checked {
    if make(turn).await? { use_grant(turn).await } else { Ok(()) }
}

fn verbs_of(edits: bool, is_file: bool) -> Vec<&'static str> {
    let mut verbs =
        ["grant", "read", "list", "create", "replace", "delete"][..if edits { 6 } else { 3 }].to_vec();
    verbs.retain(|it| !is_file || *it != "list");
    verbs
}

/// Answers whether a grant was made.
pub(super) async fn make(turn: &mut Turn<'_>) -> Result<bool, String> {
    let (random, who) = (&mut turn.random, turn.who);
    let (is_file, edits, lasts, (_, subject, group)) =
        (random.one_in(3), random.one_in(2), Hours::draw(random), USERS[random.pick(&[0, 1, 1])]);
    let to = match random.below(6) {
        0 => None,
        1 => Some(Recipient::Email(format!("{subject}@app.TEST"))),
        2 => Some(Recipient::Group { claim: "role".into(), value: group.into() }),
        _ => Some(Recipient::User(subject.into())),
    };
    let (path, model) = (if is_file { turn.name } else { turn.name.parent() }, &turn.audit.model);
    let pin = model.stack(path).object().filter(|_| !edits && !random.one_in(3));
    let verbs = verbs_of(edits, is_file);
    let loan = links::delegate(turn, path, &verbs, lasts).and_then(|mut link| {
        link.hash = pin.map(|item| item.shown.hash.clone());
        let issuer = if let Role::User(at) = who.role { USERS[at].0 } else { "default" };
        let loan = Loan { id: String::new(), path, link, issuer, to: to.clone(), is_revoked: false };
        Refusal::Invalid.unless(
            loan.is_trusted(model)
                && (matches!(to, Some(Recipient::Group { .. })) || !loan.is_for(model, who.role)),
        )?;
        let anybody = model.rights(Who { role: Role::Anonymous, ..Who::ADMIN }, path);
        Refusal::Denied.unless(verbs.iter().all(|verb| loan.has(model, verb) || anybody.to(verb).is_ok()))?;
        Refusal::NotFound.unless(!is_file || model.stack(path).object().is_some()).map(|()| loan)
    });
    let request = v1::CreateGrantRequest {
        bucket: path.0.into(),
        path: path.1.into(),
        role: if edits { "editor" } else { "viewer" }.into(),
        to: to.map(Into::into),
        expires_in_s: lasts.seconds(),
        pin_version: pin.and_then(|item| item.version).map(|version| version.to_text()).unwrap_or_default(),
        ..Default::default()
    };
    let real = ask_grants!(turn, Write, request, |s, grants| grants
        .create(v1::CreateGrantRequest { request_id: s.request_id(), ..request })
        .await);
    turn.expect(&request, loan.as_ref().map(drop).map_err(|refusal| *refusal), real.clone().map(drop))?;
    let (Ok(mut loan), Ok(made)) = (loan, real) else { return Ok(false) };
    (loan.id, loan.link.token, loan.is_revoked) = (made.id.clone(), made.invitation, turn.random.one_in(10));
    if loan.is_revoked {
        let (late, request_id, id) = (request, turn.op.to_bytes(), made.id);
        let request = v1::RevokeGrantRequest { bucket: path.0.into(), id };
        ask_grants!(turn, Read, request, |s, grants| grants.revoke(request).await)
            .map_err(|error| error.to_string())?;
        let real = ask_grants!(turn, Step, late, |s, grants| grants
            .create(v1::CreateGrantRequest { request_id: request_id.to_vec().into(), ..late })
            .await);
        turn.expect("a late copy", Err(Refusal::Denied), real)?;
    }
    let is_open = loan.to.is_none();
    turn.audit.model.loans.push(loan);
    if is_open {
        accept(turn).await?;
    }
    Ok(true)
}

/// Now and then the opposite change follows, and then a late copy of the first request.
pub(super) async fn set_role(turn: &mut Turn<'_>) -> Checked {
    let Some(at) = some_loan(turn, |_| true) else { return Ok(()) };
    watches::drop_lent(turn.audit).await?;
    let edits = turn.random.one_in(2);
    if let Some(late) = change_role(turn, at, edits).await?
        && turn.random.one_in(2)
    {
        change_role(turn, at, !edits).await?;
        let real = ask_grants!(turn, Step, late, |s, grants| grants.set_role(late).await);
        let is_editor = turn.audit.model.loans[at].link.verbs.contains(&"create");
        turn.expect("a late copy", Ok(is_editor), real.map(|grant| grant.role == "editor"))?;
    }
    use_grant(turn).await
}

/// Answers the request, if it succeeded.
async fn change_role(
    turn: &mut Turn<'_>,
    at: usize,
    edits: bool,
) -> Result<Option<v1::SetGrantRoleRequest>, String> {
    let request_id = turn.fresh_op(Default::default()).to_bytes().to_vec().into();
    let who = turn.who;
    let model = &turn.audit.model;
    let loan = &model.loans[at];
    let verbs = verbs_of(edits, !loan.path.1.ends_with('/'));
    let rights = model.rights(who, loan.path);
    let holds_grant = rights.to_all("grant").is_ok();
    let rules = if edits {
        let is_named = loan.is_for(model, who.role) && !matches!(loan.to, Some(Recipient::Group { .. }));
        let is_lent = verbs.iter().any(|verb| rights.to(verb).is_ok_and(|it| it.through.is_some()));
        Stored::Loan(at)
            .remade(model, who, loan.path, &verbs, None)
            .filter(|rules| Stored::Loan(at).is_within_limits(model, who, loan.path, rules))
            .filter(|_| holds_grant && loan.link.hash.is_none() && !is_named && !is_lent)
    } else {
        (holds_grant || loan.link.maker == who.role).then(|| loan.link.rules.clone())
    };
    let rules = rules.filter(|_| loan.is_live(model) && rights.admitted().is_ok());
    let role = if edits { "editor" } else { "viewer" }.into();
    let request =
        v1::SetGrantRoleRequest { request_id, bucket: loan.path.0.into(), id: loan.id.clone(), role };
    let real = ask_grants!(turn, Write, request, |s, grants| grants.set_role(request).await);
    turn.expect(&request, Refusal::Any.unless(rules.is_some()), real.map(drop))?;
    let Some(rules) = rules else { return Ok(None) };
    turn.audit.model.loans[at].link.rules = rules;
    turn.audit.model.loans[at].link.verbs = verbs;
    Ok(Some(request))
}

/// Mostly a recent one.
fn some_loan(turn: &mut Turn<'_>, fits: impl Fn(&Loan) -> bool) -> Option<usize> {
    turn.audit.model.loans.iter().rposition(|loan| fits(loan) && !turn.random.one_in(3))
}

pub(super) async fn accept(turn: &mut Turn<'_>) -> Checked {
    let Some(at) = some_loan(turn, |loan| !loan.link.token.is_empty()) else { return Ok(()) };
    let drawn = Role::User(turn.random.pick(&[0, 1, 1, 2]));
    if turn.named_caller.is_none() || turn.call != "accept" {
        turn.who.role = drawn;
    }
    let model = &turn.audit.model;
    let loan = &model.loans[at];
    let who = turn.who;
    let user = if let Role::User(user) = who.role { user } else { 0 };
    let is_open = loan.to.is_none()
        && who.role == Role::User(user)
        && loan.issuer == USERS[user].0
        && loan.link.maker != who.role
        && loan.stands(model);
    let may = model.rights(who, loan.path).admitted().is_ok()
        && loan.is_live(model)
        && (is_open || loan.is_for(model, who.role));
    let request = v1::AcceptGrantRequest { bucket: loan.path.0.into(), invitation: loan.link.token.clone() };
    let expected = Refusal::Denied
        .unless(may)
        .map(|()| turn.audit.model.loans[at].to = Some(Recipient::User(USERS[user].1.into())));
    let real = ask_grants!(turn, Write, request, |s, grants| grants.accept(request).await);
    turn.expect(request, expected, real.map(drop))
}

pub(super) async fn list_grants(turn: &mut Turn<'_>) -> Checked {
    let (scope, received, who, model) =
        (Name(turn.name.0, turn.random.pick(&PREFIXES)), turn.random.one_in(2), turn.who, &turn.audit.model);
    let rights = model.rights(who, scope);
    let allowed = if received {
        Refusal::Denied.unless(matches!(who.role, Role::User(_)) && rights.admitted().is_ok())
    } else {
        rights.to_all("grant")
    };
    let under = model
        .loans
        .iter()
        .filter(|loan| loan.path.0 == scope.0 && loan.path.1.starts_with(scope.1) && loan.is_live(model));
    let shown = under
        .filter(|loan| !received || loan.admits(model, who.role))
        .map(|loan| (loan.id.clone(), loan.to.is_none() && loan.link.maker == who.role));
    let expected = allowed.map(|()| Vec::from_iter(BTreeSet::from_iter(shown)));
    let request =
        v1::ListGrantsRequest { bucket: scope.0.into(), prefix: scope.1.into(), ..Default::default() };
    let real = ask_grants!(turn, Read, request, |s, grants| {
        let (mut all, mut next) = (Vec::new(), Some(String::new()));
        while let Some(page_token) = next {
            let request = v1::ListGrantsRequest { page_token, ..request.clone() };
            let page = if received { grants.received(request).await? } else { grants.list(request).await? };
            all.extend(page.grants.into_iter().map(|grant| (grant.id, !grant.invitation.is_empty())));
            next = Some(page.next_page_token).filter(|token| !token.is_empty());
        }
        all.sort();
        Ok(all)
    });
    turn.expect((scope, received), expected, real)
}

/// Now and then a backup from just before is restored.
pub(super) async fn revoke_grant(turn: &mut Turn<'_>) -> Checked {
    let hour = turn.audit.model.hour;
    let Some(at) = some_loan(turn, |loan| !loan.is_revoked && hour < loan.link.end_hour) else {
        return Ok(());
    };
    let (who, model, loan) = (turn.who, &turn.audit.model, &turn.audit.model.loans[at]);
    let leaves = loan.is_for(model, who.role) && !matches!(loan.to, Some(Recipient::Group { .. }));
    let rights = model.rights(who, loan.path);
    let may = rights.admitted().is_ok()
        && (leaves || loan.link.maker == who.role || rights.to_all("grant").is_ok());
    let request = v1::RevokeGrantRequest { bucket: loan.path.0.into(), id: loan.id.clone() };
    let mut saved = v1::ImportGrantsRequest { bucket: request.bucket.clone(), ..Default::default() };
    let restores = who.role == Role::Admin && turn.random.one_in(2);
    let mut next = restores.then(String::new);
    while let Some(page_token) = next {
        let request =
            v1::ListGrantsRequest { bucket: saved.bucket.clone(), page_token, ..Default::default() };
        let page = ask_grants!(turn, Read, request, |s, grants| grants.export(request).await)
            .map_err(|error| error.to_string())?;
        saved.records.extend(page.records);
        next = Some(page.next_page_token).filter(|token| !token.is_empty());
    }
    turn.audit.model.loans[at].is_revoked = may;
    let real = ask_grants!(turn, Read, request, |s, grants| grants.revoke(request).await);
    turn.expect(request, Refusal::Denied.unless(may), real.map(drop))?;
    if restores {
        watches::converge(turn.audit).await?;
        ask_grants!(turn, Step, saved, |s, grants| grants.import(saved).await)
            .map_err(|error| error.to_string())?;
        let loan = &mut turn.audit.model.loans[at];
        loan.is_revoked = loan.to.is_none();
    }
    Ok(())
}

/// Any call of a user, mostly by the recipient and within the path.
pub(super) fn use_grant<'a>(turn: &'a mut Turn<'_>) -> BoxFuture<'a, Checked> {
    const USUAL: [&str; 9] = ["get", "get", "put", "list", "sign", "signer", "watch", "copy", "delete"];
    const ON_FOLDERS: [&str; 2] = ["delete_folder", "rename_folder"];
    let hour = if turn.random.one_in(4) { 0 } else { turn.audit.model.hour };
    let Some(at) = some_loan(turn, |loan| hour < loan.link.end_hour) else { return Box::pin(ready(Ok(()))) };
    let (model, random, loan) = (&turn.audit.model, &mut turn.random, &turn.audit.model.loans[at]);
    let recipient = (0..USERS.len()).find(|user| loan.is_for(model, Role::User(*user)) && !random.one_in(6));
    turn.call = "use_grant";
    turn.who.is_in_session = false;
    (turn.who.role, turn.who.through) =
        (Role::User(recipient.unwrap_or(random.index(USERS.len()))), Some(at));
    turn.name = loan.path.some_key(random);
    let call = if random.one_in(2) { random.pick(&USUAL) } else { random.pick(CALLS).0 };
    let call = if random.fork("folder").one_in(12) { random.pick(&ON_FOLDERS) } else { call };
    // After a lost answer, the retry of a call that has ended its own grant is refused.
    let may_end_it = ON_FOLDERS.contains(&call) && !turn.audit.is_calm;
    match CALLS.iter().find(|(name, ..)| {
        *name == call
            && !["follow", "next_hour", "use_grant", "configure", "revoke_key", "set_role"].contains(name)
            && !may_end_it
    }) {
        Some((.., generator)) => generator(turn),
        None => Box::pin(ready(Ok(()))),
    }
}

/// Two hours after its end, nothing of a grant's three registers is left. The lists show that nothing else has gone.
pub(super) async fn sweep(turn: &mut Turn<'_>) -> Checked {
    let model = &turn.audit.model;
    let kept = model.loans.iter().filter(|loan| loan.link.end_hour + 2 > model.hour).count();
    let most = model.moved_loans + 3 * (kept + model.foreign_loans);
    turn.who = Who::ADMIN;
    let real = ask!(turn, Step, [], |s| s.api.shares().sweep_grants().await);
    turn.expect("sweep", Ok(most), real.map(|kept| kept.max(most)))
}
