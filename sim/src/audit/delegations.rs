//! The model's share links and grants as one kind, for the calls on folders.

use std::collections::BTreeMap;

use holdfast_proto::v1;

use super::model::{Model, Name};
use super::rights::{Link, Role, USERS, Who, within};
use super::settings::{Audience, BOUND, Rule, TYPES};
use super::stack::{Item, Shown};
use super::turn::Turn;
use super::{Checked, reads};
use crate::fired::fire;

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
        let is_in_scope = verbs.iter().all(|verb| maker.is_in_scope(verb));
        let rules = (!is_in_scope).then_some(rules);
        let caller_has = |verb: &&str| {
            model.rights(who, path).to(verb).is_ok_and(|it| it.only.is_none() || owns(model, who.role, file))
        };
        let holds = self.is_backed(model, path, &rules, verbs, file) && verbs[1..].iter().all(caller_has);
        holds.then_some(rules)
    }

    /// Its rules at `path`, if a rename by the caller takes it there.
    pub(super) fn moved(self, model: &Model, who: Who, path: Name, file: Option<&Item>) -> Option<Rules> {
        let link = self.link(model);
        let rules = self.remade(model, who, path, &link.verbs, file)?;
        let still_works = self.is_backed(model, self.path(model), &link.rules, &link.verbs, file);
        let [before, after] = [self.path(model), path]
            .map(|path| model.rights(who, path).to("create").ok().map(|it| (it.rule, it.through)));
        let is_recipient = matches!(self, Self::Loan(at) if model.loans[at].is_for(model, who.role));
        let keeps_limits = !link.verbs.contains(&"create")
            || before == after && !is_recipient
            || self.is_within_limits(model, who, path, &rules);
        fire("a move would revive withdrawn access", (!still_works).into());
        fire("a move would lift its caller's limits", (!keeps_limits).into());
        (still_works && keeps_limits).then_some(rules)
    }

    /// Whether the caller could make every put that an editor's grant with these rules allows at `path`, under as large a quota.
    pub(super) fn is_within_limits(self, model: &Model, who: Who, path: Name, rules: &Rules) -> bool {
        let settings = model.settings(path.0);
        let anybody = model.rights(Who { role: Role::Anonymous, ..Who::ADMIN }, path);
        let is_within = |verb: &str, put: &Shown| {
            if anybody.to_write(verb, put).is_ok() || within(&settings.limits, put).is_err() {
                return true;
            }
            let allowing = settings.allow.iter().filter(|rule| {
                self.lends(model, rules, rule, None)
                    && rule.verbs.contains(&verb)
                    && within(&rule.limits, put).is_ok()
            });
            let quotas = allowing.map(|rule| rule.limits.quota.unwrap_or(u64::MAX));
            let Some(lent) = quotas.chain(rules.is_none().then_some(u64::MAX)).max() else { return true };
            let own = model.rights(who, path).to_write(verb, put);
            own.is_ok_and(|own| own.quota.is_none_or(|(bytes, _)| bytes >= lent))
        };
        TYPES.into_iter().all(|content_type| {
            [BOUND, BOUND + 1].into_iter().all(|size| {
                let put = Shown { size, content_type: content_type.into(), ..Shown::default() };
                is_within("create", &put) && is_within("replace", &put)
            })
        })
    }

    /// Whether these rules give it all of `verbs` at `path`.
    fn is_backed(
        self,
        model: &Model,
        path: Name,
        rules: &Rules,
        verbs: &[&str],
        file: Option<&Item>,
    ) -> bool {
        let anybody = model.rights(Who { role: Role::Anonymous, ..Who::ADMIN }, path);
        let allow = model.settings(path.0).allow.iter();
        let lent = Vec::from_iter(allow.filter(|rule| self.lends(model, rules, rule, file)));
        rules.is_none()
            || verbs.iter().all(|verb| {
                // A link uses only the rules that it rests on, even those for anybody.
                let is_public =
                    anybody.to(verb).is_ok_and(|it| it.rule.is_none() || matches!(self, Self::Loan(_)));
                is_public || lent.iter().any(|rule| rule.verbs.contains(verb))
            })
    }

    fn lends(self, model: &Model, rules: &Rules, rule: &Rule, file: Option<&Item>) -> bool {
        match self {
            _ if !rules.iter().flatten().any(|(audience, _)| *audience == rule.audience) => false,
            Self::Link(_) => !rule.owner || owns(model, self.link(model).maker, file),
            Self::Loan(_) => {
                !rule.owner && (rule.audience.claims.is_empty() || rule.verbs.contains(&"grant"))
            }
        }
    }

    /// Whether it has ended with its folder, and only lets its recipient finish that delete.
    pub(super) fn is_ending(self, model: &Model) -> bool {
        !self.link(model).verbs.contains(&"read")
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
                Who { role: recipient.unwrap_or(Role::User(1)), through: Some(at), ..Who::ADMIN }
            }
        }
    }
}

fn owns(model: &Model, role: Role, file: Option<&Item>) -> bool {
    file.is_some_and(|file| file.shown.owner.is_some() && file.shown.owner == model.owner(role))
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
