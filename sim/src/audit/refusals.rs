//! Provokes the refusals that no well-behaved caller meets.

use bytes::Bytes;
use holdfast_core::access::Recipient;
use holdfast_core::client::OpClock;
use holdfast_core::condition::Condition;
use holdfast_core::error::{Code, Error};
use holdfast_core::head::Head;
use holdfast_core::ids::{OpId, UploadId};
use holdfast_proto::v1;
use node::objects::{
    LargeBody, NewBody, NewChunk, Principal, RequestContext, StreamedPut, Trailer, object_of,
};

use super::Checked;
use super::commands::SPARE;
use super::model::Name;
use super::rights::{Role, USERS, Who};
use super::stack::CHUNK;
use super::turn::{Session, Turn};
use crate::actors::USER_REQUESTS;
use crate::tally;

/// A key remembers this many operations.
const REMEMBERED: usize = 16;
const SITE: &str = "site";

pub(super) async fn provoke(turn: &mut Turn<'_>) -> Checked {
    turn.who = Who::ADMIN;
    let token = turn.audit.model.token(Role::User(0)).unwrap_or_default();
    let name = Name(SPARE, format!("{:x}", turn.random.bits()).leak());
    let (expected, real) = match turn.random.below(7) {
        0 => ("unauthenticated", ask!(turn, Step, [], |s| refusal(admit(&s, "no token").await))),
        1 => ("overloaded", ask!(turn, Step, [token], |s| refusal(crowd(&s, &token).await))),
        2 => ("fenced", ask!(turn, Step, [], |s| refusal(put_after_outcome(&s, name).await))),
        3 => ("stale-op-id", ask!(turn, Step, [], |s| refusal(put_late(&s, name).await))),
        4 => ("checksum-mismatch", ask!(turn, Step, [], |s| refusal(send_damaged(&s, name).await))),
        5 => ("range", ask!(turn, Step, [], |s| refusal(read_beyond(&s).await))),
        _ => {
            turn.audit.model.foreign_loans += 1;
            ("forbidden", ask!(turn, Step, [token], |s| refusal(edit_site(&s, &token).await)))
        }
    };
    turn.expect(expected, Ok(expected), real)
}

/// The name of the error's code, which [`Turn::ask`] would otherwise retry.
fn refusal(result: Result<(), Error>) -> Result<&'static str, Error> {
    let Err(error) = result else { return Ok("no error") };
    tally::on_error(&error);
    Ok(error.code.name())
}

async fn admit(session: &Session, token: &str) -> Result<(), Error> {
    session.api.admit(&mut Principal::anonymous(None, None), Some(token), 1).await.map(drop)
}

/// One user has more requests in flight than a node allows.
async fn crowd(session: &Session, token: &str) -> Result<(), Error> {
    let mut in_flight = Vec::new();
    for _ in 0..=USER_REQUESTS {
        in_flight.push(session.api.admit(&mut Principal::anonymous(None, None), Some(token), 1).await?);
    }
    Ok(())
}

async fn put(session: &Session, context: &RequestContext, name: Name, op: Option<OpId>) -> Result<(), Error> {
    let put = StreamedPut { op, ..StreamedPut::new(name.real(), Condition::Always, Head::default()) };
    session.api.put_body(context, put, NewBody::Whole(Bytes::new()), &Trailer::default).await.map(drop)
}

async fn put_after_outcome(session: &Session, name: Name) -> Result<(), Error> {
    session.api.outcome(&session.context, name.real(), session.op).await?;
    put(session, &session.context, name, Some(session.op)).await
}

/// A request arrives after its key has forgotten operations that are younger.
async fn put_late(session: &Session, name: Name) -> Result<(), Error> {
    for _ in 0..=REMEMBERED {
        put(session, &session.context.renewed(), name, None).await?;
    }
    let old = OpClock::new().op_id(session.op.unix_ms() - 20_000, [1; 10], OpId::default());
    put(session, &session.context.renewed(), name, Some(old)).await
}

async fn send_damaged(session: &Session, name: Name) -> Result<(), Error> {
    let chunk = NewChunk { index: 0, bytes: vec![1; CHUNK].into(), hash: Some([1; 32]) };
    session.api.write_chunk(&session.context, name.real(), UploadId(session.op.0), chunk).await.map(drop)
}

async fn read_beyond(session: &Session) -> Result<(), Error> {
    let name = Name(SPARE, "large").real();
    let put = StreamedPut::new(name.clone(), Condition::Always, Head::default());
    let body = super::uploads::body_of(vec![1; CHUNK + 1].into());
    let record = session.api.put_body(&session.context, put, body, &Trailer::default).await?;
    let body =
        LargeBody::of(&name, object_of(&record)?).ok_or(Error::new(Code::Internal, "it has no file"))?;
    session.api.read_chunk(&session.context, &body, 2).await.map(drop)
}

/// The recipient of an editor's grant writes to a bucket that has become a website since.
async fn edit_site(session: &Session, token: &str) -> Result<(), Error> {
    configure_site(session, "").await?;
    let request = v1::CreateGrantRequest {
        request_id: session.request_id(),
        bucket: SITE.into(),
        path: "pages/".into(),
        role: "editor".into(),
        to: Some(Recipient::User(USERS[0].1.into()).into()),
        ..Default::default()
    };
    let context = session.context.renewed();
    let grant = session.api.grants(&context, SITE).await?.create(request).await?;
    configure_site(session, "public_read = true\n[website]\ndomains = ['site.test']").await?;
    let mut editor = Principal::anonymous(None, None);
    session.api.admit(&mut editor, Some(&format!("hfa_{SITE}_{}_{token}", grant.id)), 1).await?;
    put(session, &RequestContext::new(editor), Name(SITE, "pages/index.html"), None).await
}

async fn configure_site(session: &Session, config: &str) -> Result<(), Error> {
    let request_id = session.api.fresh_upload_id().to_bytes().to_vec().into();
    let request =
        v1::PutBucketRequest { request_id, name: SITE.into(), config: config.into(), create_only: false };
    session.admin.settings(&session.context.renewed())?.put_bucket(request).await.map(drop)
}
