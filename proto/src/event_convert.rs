//! [Events](holdfast_core::events), to the wire and back.

use holdfast_core::error::Invalid;
use holdfast_core::events::{Event, Filter, HookId, Notice};
use holdfast_core::term::Version;

use crate::v1;
use crate::v1::notice::Wanted;

impl From<&Event> for v1::Event {
    fn from(event: &Event) -> Self {
        Self {
            ballot: Some(event.ballot.into()),
            kind: event.kind.name().to_owned(),
            unix_ms: event.unix_ms,
            actor: event.actor.clone(),
            object: Some((&event.object).into()),
            version: Some(event.version.0.into()),
            hooks: event.hooks.iter().map(|hook| hook.0).collect(),
        }
    }
}

impl TryFrom<v1::Event> for Event {
    type Error = Invalid;

    fn try_from(wire: v1::Event) -> Result<Self, Invalid> {
        let v1::Event {
            ballot: Some(ballot),
            kind,
            unix_ms,
            actor,
            object: Some(object),
            version: Some(version),
            hooks,
        } = wire
        else {
            return Err(Invalid::new("an event without its ballot or object"));
        };
        Ok(Self {
            ballot: ballot.try_into()?,
            kind: kind.parse()?,
            unix_ms,
            actor,
            object: object.try_into()?,
            version: Version(version.try_into()?),
            hooks: hooks.into_iter().map(HookId).collect(),
        })
    }
}

impl From<&Notice> for v1::Notice {
    fn from(notice: &Notice) -> Self {
        let wanted =
            notice.wanted.iter().map(|(hook, kind)| Wanted { hook: hook.0, kind: kind.name().to_owned() });
        Self { actor: notice.actor.clone(), is_expiry: notice.is_expiry, wanted: wanted.collect() }
    }
}

impl TryFrom<v1::Notice> for Notice {
    type Error = Invalid;

    fn try_from(v1::Notice { actor, is_expiry, wanted }: v1::Notice) -> Result<Self, Invalid> {
        let wanted = wanted.iter().map(|it| Ok((HookId(it.hook), it.kind.parse()?)));
        Ok(Self { actor, is_expiry, wanted: wanted.collect::<Result<_, Invalid>>()? })
    }
}

impl From<Filter> for v1::HookFilter {
    fn from(Filter { prefix, suffix, kinds, id }: Filter) -> Self {
        Self { prefix, suffix, kinds: kinds.iter().map(|kind| kind.name().to_owned()).collect(), id }
    }
}

impl TryFrom<v1::HookFilter> for Filter {
    type Error = Invalid;

    fn try_from(v1::HookFilter { prefix, suffix, kinds, id }: v1::HookFilter) -> Result<Self, Invalid> {
        Ok(Self {
            prefix,
            suffix,
            kinds: kinds.iter().map(|kind| kind.parse()).collect::<Result<_, _>>()?,
            id,
        })
    }
}
