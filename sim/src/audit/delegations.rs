//! The model's share links and grants as one kind, for the calls on folders.

use std::collections::BTreeMap;

use holdfast_proto::v1;

use super::model::{Model, Name};
use super::rights::{Link, Role, USERS, Who};
use super::settings::{Audience, Rule};
use super::stack::Item;
use super::turn::Turn;
use super::{Checked, reads};

/// A place among the model's links or loans.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Stored {
    Link(usize),
    Loan(usize),
}

/// As in [`Link::rules`].
pub(super) type Rules = Option<Vec<(Audience, String)>>;

impl Stored {
    /// The live ones whose paths begin with the prefix.
    pub(super) fn under(model: &Model, prefix: Name) -> Vec<Self> {
        let links = (0..model.links.len()).filter(|at| model.links[*at].share_id.is_some()).map(Self::Link);
        let loans = (0..model.loans.len()).filter(|at| !model.loans[*at].is_revoked).map(Self::Loan);
        let live = links.chain(loans).filter(|it| model.hour < it.link(model).end_hour);
        live.filter(|it| it.path(model).0 == prefix.0 && it.path(model).1.starts_with(prefix.1)).collect()
    }

    pub(super) fn id(self, model: &Model) -> String {
        match self {
            Self::Link(at) => model.links[at].share_id.clone().unwrap_or_default(),
            Self::Loan(at) => model.loans[at].id.clone(),
        }
    }

    pub(super) fn path(self, model: &Model) -> Name {
        match self {
            Self::Link(at) => model.links[at].name,
            Self::Loan(at) => model.loans[at].path,
        }
    }

    pub(super) fn is_used_by(self, who: Who) -> bool {
        who.through.map(Self::Loan) == Some(self)
    }

    /// How a result names it to the caller. `None`: it is only counted.
    pub(super) fn reported(self, model: &Model, who: Who) -> Option<String> {
        let is_own = self.link(model).maker == who.role || self.is_used_by(who);
        (is_own || model.rights(who, self.path(model)).to_all("grant").is_ok()).then(|| self.id(model))
    }

    pub(super) fn end(self, model: &mut Model) {
        self.set_suspended(model, false);
        match self {
            Self::Link(at) => model.links[at].end_hour = 0,
            Self::Loan(at) => model.loans[at].is_revoked = true,
        }
    }

    /// Revokes it by its id, as an administrator.
    pub(super) async fn revoke(self, turn: &mut Turn<'_>) -> Checked {
        let bucket = self.path(&turn.audit.model).0;
        let id = self.id(&turn.audit.model);
        self.end(&mut turn.audit.model);
        turn.who = Who::ADMIN;
        let real = ask!(turn, Read, [id], |s| {
            if let Self::Link(_) = self {
                let request = v1::RevokeShareRequest { bucket: bucket.into(), id };
                return s.api.shares().revoke(&s.context, request).await.map(drop);
            }
            let request = v1::RevokeGrantRequest { bucket: bucket.into(), id };
            s.api.grants(&s.context, bucket).await?.revoke(request).await.map(drop)
        });
        turn.expect(("revoke", self), Ok(()), real)
    }

    pub(super) fn set_suspended(self, model: &mut Model, is_suspended: bool) {
        match self {
            Self::Link(at) => model.links[at].is_suspended = is_suspended,
            Self::Loan(at) => model.loans[at].link.is_suspended = is_suspended,
        }
    }

    pub(super) fn move_to(self, model: &mut Model, path: Name, rules: Rules) {
        self.set_suspended(model, false);
        match self {
            Self::Link(at) => {
                model.links[at].owner = model.owner(model.links[at].maker);
                model.links[at].name = path;
                model.links[at].rules = rules;
            }
            Self::Loan(at) => {
                model.loans[at].path = path;
                model.loans[at].link.rules = rules;
            }
        }
    }

    /// Its rules with `verbs` at `path`, if both its maker and the caller have those there. `file` is the one that it would open.
    pub(super) fn remade(
        self,
        model: &Model,
        who: Who,
        path: Name,
        verbs: &[&str],
        file: Option<&Item>,
    ) -> Option<Rules> {
        let link = self.link(model);
        let maker = model.rights(Who { role: link.maker, ..Who::ADMIN }, path);
        maker.admitted().ok()?;
        let allow = &model.settings(path.0).allow;
        let known = allow.iter().filter(|rule| who.role == link.maker || rule.audience.claims.is_empty());
        let mut rules = Vec::from_iter(
            known.filter_map(|rule| Some((rule.audience.clone(), maker.covered_by(&rule.audience)?))),
        );
        rules.extend(link.rules.iter().flatten().filter(|(_, prefix)| path.1.starts_with(prefix)).cloned());
        let owns = |role| {
            file.is_some_and(|file| file.shown.owner.is_some() && file.shown.owner == model.owner(role))
        };
        let is_lent = |rule: &&Rule| match self {
            _ if !rules.iter().any(|(audience, _)| *audience == rule.audience) => false,
            Self::Link(_) => !rule.owner || owns(link.maker),
            Self::Loan(_) => {
                !rule.owner && (rule.audience.claims.is_empty() || rule.verbs.contains(&"grant"))
            }
        };
        let anybody = model.rights(Who { role: Role::Anonymous, ..Who::ADMIN }, path);
        let by_rules = |verb: &&str| {
            anybody.to(verb).is_ok() || allow.iter().filter(is_lent).any(|rule| rule.verbs.contains(verb))
        };
        let is_in_scope = verbs.iter().all(|verb| maker.is_in_scope(verb));
        let caller_has = |verb: &&str| {
            model.rights(who, path).to(verb).is_ok_and(|it| it.only.is_none() || owns(who.role))
        };
        let holds = (is_in_scope || verbs.iter().all(by_rules)) && verbs[1..].iter().all(caller_has);
        holds.then(|| (!is_in_scope).then_some(rules))
    }

    pub(super) fn link(self, model: &Model) -> &Link {
        match self {
            Self::Link(at) => &model.links[at],
            Self::Loan(at) => &model.loans[at].link,
        }
    }

    /// A caller who uses it.
    fn holder(self, model: &Model) -> Who {
        match self {
            Self::Link(at) => Who { role: Role::Link(at), ..Who::ADMIN },
            Self::Loan(at) => {
                let recipient =
                    (0..USERS.len()).map(Role::User).find(|role| model.loans[at].is_for(model, *role));
                Who { role: recipient.unwrap_or(Role::User(1)), through: Some(at), origin: None }
            }
        }
    }
}

/// The ended delegations as [`Stored::reported`] names them.
pub(super) fn reported(ended: Option<v1::EndedSharing>) -> impl Iterator<Item = Option<String>> {
    let v1::EndedSharing { grants, links, hidden } = ended.unwrap_or_default();
    let ids = grants.into_iter().map(|grant| grant.id).chain(links.into_iter().map(|link| link.id));
    ids.map(Some).chain(std::iter::repeat_n(None, hidden as usize))
}

/// The holder of each of `probed` reads one of `names`. Then the bucket must list exactly the model's delegations, at its paths.
pub(super) async fn verify(turn: &mut Turn<'_>, probed: &[Stored], names: &[Name]) -> Checked {
    for stored in probed {
        turn.who = stored.holder(&turn.audit.model);
        turn.name = turn.random.pick(names);
        reads::get(turn).await?;
    }
    turn.who = Who::ADMIN;
    let bucket = turn.name.0;
    let model = &turn.audit.model;
    let expected = BTreeMap::from_iter(
        Stored::under(model, Name(bucket, "")).iter().map(|it| (it.id(model), it.path(model).1.to_owned())),
    );
    let real = ask!(turn, Read, [], |s| {
        let mut paths = BTreeMap::new();
        let mut next = Some(String::new());
        while let Some(page_token) = next {
            let request = v1::ListGrantsRequest { bucket: bucket.into(), page_token, ..Default::default() };
            let page = s.api.grants(&s.context.renewed(), bucket).await?.list(request).await?;
            paths.extend(page.grants.into_iter().map(|grant| (grant.id, grant.path)));
            next = Some(page.next_page_token).filter(|token| !token.is_empty());
        }
        next = Some(String::new());
        while let Some(page_token) = next {
            let request = v1::ListSharesRequest { bucket: bucket.into(), page_token, ..Default::default() };
            let page = s.api.shares().list(&s.context.renewed(), request).await?;
            paths.extend(page.shares.into_iter().map(|link| (link.id, link.key)));
            next = Some(page.next_page_token).filter(|token| !token.is_empty());
        }
        Ok(paths)
    });
    turn.expect("all sharing", Ok(expected), real)
}
