//! The generator of resumable uploads. An acknowledged offset never falls, its bytes never change, and a full offset means that
//! the object exists, once.

use std::ops::Range;

use bytes::Bytes;
use holdfast_core::condition::Condition;
use holdfast_core::error::{Code, Error};
use holdfast_core::ids::UploadId;
use node::objects::{NextPart, Terms, Trailer};

use super::Checked;
use super::model::{Growth, Name, Refusal};
use super::rights::{Role, Who};
use super::settings::BOUND;
use super::stack::{CHUNK, Item};
use super::turn::{Session, Turn};
use super::uploads::body_of;
use super::writes::{new_item, written};

/// One upload as its sender knows it.
#[derive(Clone)]
struct Sending {
    name: Name,
    id: UploadId,
    body: Bytes,
    /// Whether a second sender tries each part with other bytes.
    has_rival: bool,
}

/// An upload in up to three parts. It is completed, aborted, or loses its key to another writer.
pub(super) async fn resumable(turn: &mut Turn<'_>) -> Checked {
    let bound = BOUND as usize;
    let size = turn.random.pick(&[3, bound / 2, bound, bound + 1, CHUNK + 5000]);
    let item = new_item(turn, Some(size));
    let condition = turn.random.pick(&[Condition::Always, Condition::Always, Condition::IfAbsent]);
    let Some(id) = create(turn, &item, condition).await? else { return Ok(()) };
    // The model does not count parts towards a quota.
    let has_quota = turn.audit.model.settings(turn.name.0).has_quota();
    let sending = Sending { name: turn.name, id, body: item.body.clone(), has_rival: !has_quota };
    let mut offset = 0;
    for _ in 0..if has_quota { 0 } else { turn.random.below(3) } {
        let end = (offset + turn.random.pick(&[1, size / 3, size - 2]).max(1)).min(size - 1);
        let real = ask!(turn, Step, [sending], |s| sending.send(&s, offset..end).await);
        turn.expect(("append", offset, end), Ok(end as u64), real)?;
        offset = end;
        turn.change_node();
    }
    check_strangers(turn, sending.clone()).await?;
    match turn.random.below(6) {
        0 => abort(turn, sending.clone()).await,
        1 if condition == Condition::IfAbsent && !has_quota && turn.audit.is_calm => {
            lose_key(turn, sending.clone(), offset).await
        }
        _ => finish(turn, sending.clone(), offset, item, condition).await,
    }
}

impl Sending {
    /// Makes these bytes durable, after the acknowledged ones, and answers the offset. An earlier attempt may have done so.
    async fn send(&self, s: &Session, bytes: Range<usize>) -> Result<u64, Error> {
        let appends = s.api.multipart().resumable();
        let stale = appends.find(&s.context, &self.name.real(), self.id).await?;
        let upload = appends.find(&s.context, &self.name.real(), self.id).await?;
        if upload.progress().offset != bytes.start as u64 || bytes.is_empty() {
            return Ok(upload.progress().offset);
        }
        let is_last = bytes.end == self.body.len();
        let part = |body: Bytes| NextPart { likely_size: Some(body.len() as u64), body: body_of(body) };
        let own = self.body.slice(bytes);
        let offset = appends.append(&s.context, upload, part(own.clone())).await?.progress().offset;
        // After the completion a rival's part is an orphan, which only the sweeper would remove after a crash.
        if self.has_rival
            && !is_last
            && appends.append(&s.context, stale, part(own.iter().map(|byte| !byte).collect())).await.is_ok()
        {
            return Err(Error::new(Code::Internal, "a second sender has replaced acknowledged bytes"));
        }
        Ok(offset)
    }

    async fn offset(&self, s: &Session) -> Result<u64, Error> {
        Ok(s.api
            .multipart()
            .resumable()
            .find(&s.context, &self.name.real(), self.id)
            .await?
            .progress()
            .offset)
    }
}

/// `None`: it was refused, as the model says.
async fn create(turn: &mut Turn<'_>, item: &Item, condition: Condition) -> Result<Option<UploadId>, String> {
    let who = turn.who;
    let name = turn.name;
    let model = &mut turn.audit.model;
    let is_in_scope = ["create", "replace"].iter().any(|verb| model.rights(who, name).is_in_scope(verb));
    let expected = Refusal::Denied
        .unless(is_in_scope || matches!(who.role, Role::User(_)))
        .and_then(|()| model.admit((who, name), condition, &item.shown, Growth::Body)?);
    let shown = item.shown.clone();
    let real = ask!(turn, Step, [shown], |s| {
        let terms = Terms {
            length: shown.size,
            may_replace: condition == Condition::Always,
            description: String::new(),
        };
        Ok(s.api.multipart().resumable().create(&s.context, &name.real(), shown.head(), terms).await?.id())
    });
    turn.expect((condition, &item.shown), expected.map_err(|_| Refusal::Any), real.clone().map(drop))?;
    Ok(real.ok())
}

/// Neither S3's calls nor another user reach the upload.
async fn check_strangers(turn: &mut Turn<'_>, sending: Sending) -> Checked {
    let who = turn.who;
    let real = ask!(turn, Read, [sending], |s| s
        .api
        .multipart()
        .open(&s.context, &sending.name.real(), sending.id)
        .await
        .map(drop));
    turn.expect("S3's call", Err(Refusal::NotFound), real)?;
    turn.who = Who { role: Role::User(usize::from(who.role == Role::User(0))), ..Who::ADMIN };
    let real = ask!(turn, Read, [sending], |s| sending.offset(&s).await);
    let checked = turn.expect("the upload of another", Err(Refusal::Any), real);
    turn.who = who;
    checked
}

async fn finish(
    turn: &mut Turn<'_>,
    sending: Sending,
    offset: usize,
    item: Item,
    condition: Condition,
) -> Checked {
    let writer = (turn.who, turn.name);
    let size = sending.body.len();
    let model = &mut turn.audit.model;
    // A part is admitted as an unconditional write, whose rules may have a further quota.
    let admitted = model.admit(writer, Condition::Always, &item.shown, Growth::Body);
    let expected =
        admitted.and_then(|_| model.write(writer, condition, item, Growth::Body)).map(|_| size as u64);
    let real = ask!(turn, Write, [sending], |s| sending.send(&s, offset..size).await);
    turn.audit.model.metered.clear();
    turn.expect(("last append", offset), expected.map_err(|_| Refusal::Any), real)?;
    if expected.is_err() {
        return abort(turn, sending).await;
    }
    if turn.audit.model.has_expired() {
        return Ok(());
    }
    turn.change_node();
    let real = ask!(turn, Read, [sending], |s| sending.offset(&s).await);
    turn.expect("the offset after the completion", expected, real)
}

async fn lose_key(turn: &mut Turn<'_>, sending: Sending, offset: usize) -> Checked {
    let who = std::mem::replace(&mut turn.who, Who::ADMIN);
    let name = turn.name;
    let rival = new_item(turn, Some(1));
    let expected = turn.audit.model.write((Who::ADMIN, name), Condition::Always, rival.clone(), Growth::Body);
    let is_taken = expected.is_ok();
    let real = ask!(turn, Write, [rival], |s| {
        s.api
            .put_body(
                &s.context,
                s.put(name, Condition::Always, &rival.shown),
                body_of(rival.body),
                &Trailer::default,
            )
            .await
    });
    written(turn, ("a rival", Condition::Always, rival.shown), expected.map_err(|_| Refusal::Any), real)?;
    turn.who = who;
    if !is_taken {
        return abort(turn, sending).await;
    }
    let size = sending.body.len();
    let real = ask!(turn, Step, [sending], |s| sending.send(&s, offset..size).await);
    turn.expect("the last append to a taken key", Err(Refusal::Any), real)?;
    check_gone(turn, sending).await
}

async fn abort(turn: &mut Turn<'_>, sending: Sending) -> Checked {
    let real = ask!(turn, Step, [sending], |s| {
        match s.api.multipart().resumable().abort(&s.context, &sending.name.real(), sending.id).await {
            // The retry of an abort finds no upload.
            Err(error) if s.retry && error.code == Code::NotFound => Ok(()),
            aborted => aborted,
        }
    });
    turn.expect("abort", Ok(()), real)?;
    check_gone(turn, sending).await
}

async fn check_gone(turn: &mut Turn<'_>, sending: Sending) -> Checked {
    let real = ask!(turn, Read, [sending], |s| sending.offset(&s).await);
    turn.expect("the offset of an ended upload", Err(Refusal::NotFound), real)
}
