//! A cluster that enforces access. Administrators change rules, rotate the issuer's secret and revoke keys at the same
//! time, while users and servers call with whatever token they have, watch, upload slowly and hang up.
//!
//! The oracles: the settings are linearizable; a call is served only with a grant, and denied only without one, that may have
//! been current during the call; usage stays bounded; and in the end nobody within their limits is refused.

use std::cell::RefCell;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use futures_util::future::try_join_all;
use holdfast::{
    AccessKey, Change, Client, Code, DeleteOptions, Entry, Error, GetOptions, Issuer, NewKey, PutOptions,
    WatchOptions,
};
use parking_lot::Mutex;
use ring::hmac;
use tokio::io::AsyncWriteExt as _;
use tokio::time::{sleep, timeout};

use super::links::{self, Links, Session};
use super::owners::{self, Owners};
use super::settings::Setting;
use super::{list, patiently};
use crate::client::SimClient;
use crate::excuses::{Check, Excuse};
use crate::fired::fire;
use crate::hooks;
use crate::random::Random;
use crate::run::Failure;
use crate::troubles::Span;

/// In flight on one node. So few that some wait, and that a leak shows.
pub(crate) const USER_REQUESTS: u32 = 4;
const BUCKET: &str = "app";
const USERS: [&str; 2] = ["ann", "bob"];
const VERBS: [&str; 5] = ["read", "list", "create", "replace", "delete"];
const OBJECT_BYTES: usize = 2 << 10;
/// Of each user's folder.
const QUOTA_OBJECTS: usize = 4;
const KEYS: usize = 16;
/// After a failed refresh a node uses its old settings without waiting for the next, for this long.
const OUTAGE: Duration = Duration::from_secs(2);
const REFRESH_FAILED: &str = "the cached access settings cannot be refreshed";

thread_local! {
    /// Each failed refresh, with its node.
    static OUTAGES: RefCell<Vec<(Arc<str>, Duration)>> = const { RefCell::new(Vec::new()) };
}

/// A node has reached a coverage point.
pub(crate) fn on_point(sentence: &str) {
    if sentence == REFRESH_FAILED {
        OUTAGES.with_borrow_mut(|outages| outages.push((crate::net::current_host_name(), hooks::now())));
    }
}

/// Whether the call's node may have checked it against old settings, because it could not refresh them.
fn is_in_outage(call: &Call) -> bool {
    let overlaps = |(node, at): &(Arc<str>, Duration)| {
        let is_its_node = call.node.as_deref().is_none_or(|own| own == &**node);
        is_its_node && call.span.began <= *at + OUTAGE && *at <= call.span.ended
    };
    OUTAGES.with_borrow(|outages| outages.iter().any(overlaps))
}

#[derive(Default)]
pub(super) struct Users(Mutex<Model>, Owners, Links);

struct Model {
    /// Which users the bucket's rules allow.
    rules: Setting<[bool; 2]>,
    /// Each value has another secret.
    issuer: Setting<()>,
    /// Value 0 is the live key, and 1 its revocation.
    keys: Vec<(NewKey, Setting<()>)>,
    /// The calls that no check has passed yet.
    calls: Vec<Call>,
    /// The users' puts that are under way or of unknown outcome, and the most that there have been.
    puts: (usize, usize),
}

impl Default for Model {
    fn default() -> Self {
        Self {
            rules: Setting::new([true; 2]),
            issuer: Setting::new(()),
            keys: Vec::new(),
            calls: Vec::new(),
            puts: (0, 0),
        }
    }
}

#[derive(Clone, Copy, Debug)]
enum Caller {
    User { user: usize, secret: usize },
    Key(usize),
}

#[derive(Debug)]
struct Call {
    caller: Caller,
    /// Whose folder.
    owner: usize,
    what: &'static str,
    /// The node that was asked. `None`: any.
    node: Option<String>,
    /// In which it must have been checked.
    span: Span,
    is_served: bool,
}

impl Users {
    pub(super) async fn prepare(&self, client: &Client) -> Result<(), Error> {
        let rules = rules(0, [true; 2]);
        tokio::try_join!(
            client.configure_bucket(BUCKET, &rules),
            client.set_issuer(issuer(0)),
            self.create_key(client),
            self.create_key(client)
        )
        .map(drop)
    }

    async fn create_key(&self, client: &Client) -> Result<(), Error> {
        let (name, role, verbs) = ("server".to_owned(), "data".to_owned(), VERBS.map(str::to_owned).into());
        let key = client
            .create_key(AccessKey { name, role, verbs, bucket: BUCKET.to_owned(), ..AccessKey::default() })
            .await?;
        self.0.lock().keys.push((key, Setting::new(())));
        Ok(())
    }

    /// One change or read of the settings.
    pub(super) async fn administer(&self, client: &SimClient, mut random: Random) -> Result<(), String> {
        let (admin, began) = (client.any(&mut random), client.moment());
        match random.below(8) {
            0 | 1 => {
                let allowed = [(); 2].map(|()| !random.one_in(3));
                let index = self.0.lock().rules.begin_write(allowed, began);
                if admin
                    .configure_bucket(BUCKET, &rules(index, allowed))
                    .await
                    .inspect_err(super::check_error)
                    .is_ok()
                {
                    self.0.lock().rules.on_written(index, client.moment());
                }
            }
            2 => {
                let index = self.0.lock().issuer.begin_write((), began);
                if admin.set_issuer(issuer(index)).await.inspect_err(super::check_error).is_ok() {
                    self.0.lock().issuer.on_written(index, client.moment());
                }
            }
            3 => drop(self.create_key(&admin).await.inspect_err(super::check_error)),
            4 => {
                let (at, id) = {
                    let keys = &mut self.0.lock().keys;
                    let at = random.index(keys.len());
                    if keys[at].1.len() == 1 {
                        keys[at].1.begin_write((), began);
                    }
                    (at, keys[at].0.id.clone())
                };
                if admin.revoke_key(&id).await.inspect_err(super::check_error).is_ok() {
                    self.0.lock().keys[at].1.on_written(1, client.moment());
                }
            }
            _ => return self.read_settings(client, &admin).await,
        }
        Ok(())
    }

    async fn read_settings(&self, client: &SimClient, admin: &Client) -> Result<(), String> {
        let (began, known) = (client.moment(), self.0.lock().keys.len());
        let (buckets, issuers, keys) = tokio::join!(admin.buckets(), admin.issuers(), admin.keys());
        let (span, model) = (Span { began, ended: client.moment() }, &mut *self.0.lock());
        let index_in = |text: Option<&str>| text?.split('#').nth(1)?.parse::<usize>().ok();
        if let Ok(buckets) = buckets.inspect_err(super::check_error) {
            let config = buckets.iter().find(|bucket| bucket.name == BUCKET).map(|bucket| &*bucket.config);
            model.rules.on_read(index_in(config).ok_or("the bucket's rules are gone")?, span);
        }
        if let Ok(issuers) = issuers.inspect_err(super::check_error) {
            model.issuer.on_read(
                index_in(issuers.first().map(|issuer| &*issuer.audience)).ok_or("the issuer is gone")?,
                span,
            );
        }
        let Ok(listed) = keys.inspect_err(super::check_error) else { return Ok(()) };
        for (key, setting) in &mut model.keys[..known] {
            match listed.iter().any(|other| other.id == key.id) {
                false if setting.len() == 1 => {
                    return Err(format!("the key {} is gone, and nobody revoked it", key.id));
                }
                is_live => setting.on_read(usize::from(!is_live), span),
            }
        }
        Ok(())
    }

    /// One call of a user or a server.
    pub(super) async fn call(&self, client: &SimClient, mut random: Random) -> Result<(), String> {
        let (caller, token) = self.some_caller(&mut random);
        let owner = match caller {
            Caller::User { user, .. } if !random.one_in(8) => user,
            _ => random.index(USERS.len()),
        };
        let folder = format!("users/{}/", USERS[owner]);
        let choice = random.below(20);
        let node = (choice != 0).then(|| client.any_node(&mut random));
        let note = |what, began, result: Result<(), Error>| {
            let is_served = match result.inspect_err(super::check_error).as_ref().map_err(Error::code) {
                Ok(()) | Err(Code::NotFound | Code::QuotaExceeded) => true,
                Err(Code::Unauthenticated | Code::Forbidden) => false,
                Err(_) => return,
            };
            fire(if is_served { "access-granted" } else { "access-denied" }, 1);
            self.0.lock().calls.push(Call {
                caller,
                owner,
                what,
                node: node.clone(),
                span: Span { began, ended: client.moment() },
                is_served,
            });
        };
        let user = node.as_ref().map_or_else(|| client.streaming(), |node| client.pinned(node));
        user.set_token(&token).expect("it is plain text");
        let (key, began) = (format!("{folder}{}", random.index(KEYS)), client.moment());
        let hangs_up_after = if random.one_in(6) { random.log_ms(1, 50) } else { Duration::from_secs(8) };
        // A stream of its own, so that the kept plans draw as before.
        let mut of_grants = random.fork("grants");
        if let (Caller::User { secret, .. }, true) = (caller, of_grants.one_in(12)) {
            return timeout(
                hangs_up_after,
                super::grants::invite(client, &user, BUCKET, &issuer(secret), &mut of_grants),
            )
            .await
            .unwrap_or(Ok(()));
        }
        let mut of_links = random.fork("links");
        if let (Caller::User { user: number, .. }, true) = (caller, of_links.one_in(4)) {
            let session = Session { web: client, client: &user, bucket: BUCKET, user: number };
            return timeout(hangs_up_after, self.2.call(&session, &mut of_links)).await.unwrap_or(Ok(()));
        }
        if let (Caller::User { user: number, .. }, true) = (caller, random.one_in(4)) {
            return timeout(hangs_up_after, self.1.call(&user, BUCKET, number, &mut random))
                .await
                .unwrap_or(Ok(()));
        }

        let calling = async {
            match choice {
                0 => watch(client, &user, folder, &note).await,
                1 if matches!(caller, Caller::Key(_)) => {
                    let (began, put) = put_slowly(client, &user, random.log_ms(500, 3_000)).await;
                    note("slow put", began, put);
                }
                1..=8 => note("get", began, user.get(BUCKET, &key, GetOptions::default()).await.map(drop)),
                9..=10 => note("list", began, list(&user, BUCKET, &folder, "").await.map(drop)),
                11..=12 => {
                    note(
                        "delete",
                        began,
                        user.delete(BUCKET, &key, DeleteOptions::default()).await.map(drop),
                    );
                }
                // A rule's quota does not apply to keys.
                _ if matches!(caller, Caller::Key(_)) => {
                    note("put", began, put(client, &user, "server/small").await);
                }
                _ => note("put", began, self.counted(put(client, &user, &key)).await),
            }
        };
        drop(timeout(hangs_up_after, calling).await);
        Ok(())
    }

    fn some_caller(&self, random: &mut Random) -> (Caller, String) {
        let model = self.0.lock();
        if random.one_in(3) {
            let at = random.index(model.keys.len());
            return (Caller::Key(at), model.keys[at].0.token.clone());
        }
        let secret = (model.issuer.len() - 1).saturating_sub(random.pick(&[0, 0, 1]));
        let user = random.index(USERS.len());
        (Caller::User { user, secret }, token(user, secret))
    }

    async fn counted(&self, put: impl Future<Output = Result<(), Error>>) -> Result<(), Error> {
        {
            let (open, most) = &mut self.0.lock().puts;
            (*open, *most) = (*open + 1, (*most).max(*open + 1));
        }
        let result = put.await;
        self.0.lock().puts.0 -=
            usize::from(!result.as_ref().is_err_and(|error| *error.code() == Code::OutcomeUnknown));
        result
    }

    pub(super) fn violation(&self) -> Option<Failure> {
        let model = &mut *self.0.lock();
        let settings = [("the rules", model.rules.conflict()), ("the issuer", model.issuer.conflict())];
        let mut settings =
            settings.into_iter().chain(model.keys.iter().map(|(key, of)| (&*key.id, of.conflict())));
        if let Some((name, (a, b))) = settings.find_map(|(name, conflict)| Some((name, conflict?))) {
            return Some(Failure::of_oracle(
                "settings",
                format!("the values {a} and {b} of {name} were each seen after the other"),
            ));
        }
        let calls = std::mem::take(&mut model.calls);
        model.calls = calls.into_iter().filter(|call| !model.passes(call)).collect();
        let Call { caller, owner, what, span, is_served, .. } = model.calls.first()?;
        let verdict = if *is_served { "served without a grant" } else { "denied despite its grant" };
        Some(Failure::of_oracle(
            "access",
            format!("a {what} of {caller:?} in the folder of user {owner} was {verdict}: {span:?}"),
        ))
    }

    /// On the healed cluster: usage is bounded, and each user can fill exactly the quota again, through every node.
    pub(super) async fn check(&self, client: &SimClient, nodes: &[String]) -> Result<(), String> {
        let admin = &client.only(&nodes[0]);
        self.read_settings(client, admin).await?;
        let failed = |error: Error| format!("a caller within its limits is refused: {error}");
        let index = self.0.lock().rules.begin_write([true; 2], client.moment());
        let (rules, secret) =
            (rules(index, [true; 2]), self.0.lock().issuer.begin_write((), client.moment()));
        tokio::try_join!(
            patiently(|| admin.configure_bucket(BUCKET, &rules)),
            patiently(|| admin.set_issuer(issuer(secret)))
        )
        .map_err(failed)?;
        // Nodes whose refresh has just failed.
        sleep(OUTAGE).await;
        for (number, node) in nodes.iter().enumerate() {
            let (user, folder) = (&client.only(node), format!("users/{}/", USERS[number % 2]));
            user.use_endpoints_only();
            user.set_token(&token(number % 2, secret)).expect("it is plain text");
            let stored = patiently(|| list(user, BUCKET, &folder, "")).await.map_err(failed)?;
            let stored_max = QUOTA_OBJECTS + QUOTA_OBJECTS / 4 + self.0.lock().puts.1;
            let fits = Check { holds: stored.len() <= QUOTA_OBJECTS, is_excused: stored.len() <= stored_max };
            if !Excuse::QuotaOvershoot.passes(fits) {
                return Err(format!(
                    "{folder} holds {} objects under a quota of {QUOTA_OBJECTS}",
                    stored.len()
                ));
            }
            for entry in &stored {
                patiently(|| user.delete(BUCKET, entry.name(), DeleteOptions::default()))
                    .await
                    .map_err(failed)?;
            }
            let keys: Vec<_> = (0..=QUOTA_OBJECTS).map(|number| format!("{folder}{number}")).collect();
            try_join_all(keys[1..].iter().map(|key| patiently(|| put(client, user, key))))
                .await
                .map_err(failed)?;
            // Until the lagging replica has them all.
            sleep(OUTAGE).await;
            let beyond = match patiently(|| put(client, user, &keys[0])).await {
                Ok(()) => patiently(|| put_another(client, user, &folder)).await,
                refused => refused,
            };
            if !beyond.as_ref().is_err_and(|error| *error.code() == Code::QuotaExceeded) {
                return Err(format!("puts beyond the quota of {folder} through {node} end with {beyond:?}"));
            }
        }
        Ok(())
    }
}

impl Model {
    /// A node's old settings excuse only a read, and only the verdict that those settings would give.
    fn passes(&self, call: &Call) -> bool {
        let is_write = ["put", "slow put", "delete"].contains(&call.what);
        let since_start = Span { began: Duration::ZERO, ended: call.span.ended };
        Excuse::StaleSettings.passes(Check {
            holds: self.explains(call, call.span),
            is_excused: !is_write && is_in_outage(call) && self.explains(call, since_start),
        })
    }

    /// Whether settings that were current at some time in `span` give the call's verdict.
    fn explains(&self, &Call { caller, owner, is_served, .. }: &Call, span: Span) -> bool {
        match caller {
            Caller::Key(at) => self.keys[at].1.may_be(span, |index, ()| (index == 0) == is_served),
            Caller::User { user, secret } => {
                let by_issuer = self.issuer.may_be(span, |index, ()| (index == secret) == is_served);
                let by_rules =
                    self.rules.may_be(span, |_, allowed| (allowed[user] && user == owner) == is_served);
                if is_served { by_issuer && by_rules } else { by_issuer || by_rules }
            }
        }
    }
}

/// Its metadata tells when it began.
async fn put(client: &SimClient, user: &Client, key: &str) -> Result<(), Error> {
    let metadata = [("began".to_owned(), client.moment().as_nanos().to_string())].into();
    user.put(BUCKET, key, vec![0; OBJECT_BYTES], PutOptions { metadata, ..PutOptions::default() })
        .await
        .map(drop)
}

async fn put_another(client: &SimClient, user: &Client, folder: &str) -> Result<(), Error> {
    put(client, user, &format!("{folder}another")).await
}

/// Pauses after its first chunk. Also gives the time from which its result was decided.
async fn put_slowly(client: &SimClient, user: &Client, pause: Duration) -> (Duration, Result<(), Error>) {
    let ((mut sender, body), began) = (tokio::io::duplex(2 << 20), client.moment());
    let sending = async move {
        drop(sender.write_all(&vec![0; (1 << 20) + 1]).await);
        sleep(pause).await;
        client.moment()
    };
    let (resumed, put) =
        tokio::join!(sending, user.put_from(BUCKET, "server/large", body, PutOptions::default()));
    (if put.is_ok() { resumed } else { began }, put.map(drop))
}

/// Until it is refused. An object that it shows was read after its put began, so there must have been a grant since then.
async fn watch(
    client: &SimClient,
    user: &Client,
    prefix: String,
    note: &impl Fn(&'static str, Duration, Result<(), Error>),
) {
    let mut watcher =
        user.watch(BUCKET, WatchOptions { prefix, ..WatchOptions::default() }).expect("a plain name");
    let opened = client.moment();
    loop {
        let changes = match watcher.next().await {
            Ok(changes) => changes,
            Err(error) => return note("watch", opened, Err(error)),
        };
        let began = changes.iter().filter_map(|change| match change {
            Change::Put(Entry::Object(info)) => {
                info.metadata.get("began")?.parse().ok().map(Duration::from_nanos)
            }
            _ => None,
        });
        note("watch", began.fold(opened, Duration::max), Ok(()));
    }
}

fn rules(index: usize, allowed: [bool; 2]) -> String {
    let users = USERS.into_iter().zip(allowed).filter_map(|(user, is_allowed)| is_allowed.then_some(user));
    let quota = QUOTA_OBJECTS * OBJECT_BYTES;
    let rule = |user| {
        format!(
            "[[allow]]\nprefix = 'users/{{sub}}/'\nclaims = {{ sub = '{user}' }}\nverbs = {VERBS:?}\nquota = {quota}\n"
        )
    };
    format!("#{index}#\n{}{}{}", owners::RULES, links::RULES, super::grants::RULES)
        + &users.map(rule).collect::<String>()
}

fn issuer(index: usize) -> Issuer {
    issuer_named("default", index)
}

pub(crate) fn issuer_named(name: &str, index: usize) -> Issuer {
    let (name, url) = (name.to_owned(), format!("https://{name}.test"));
    Issuer { name, url, audience: format!("#{index}"), secret: format!("{index:032}"), ..Issuer::default() }
}

fn token(user: usize, secret: usize) -> String {
    jwt(&issuer(secret), USERS[user], "")
}

pub(crate) fn jwt(Issuer { url, audience, secret, .. }: &Issuer, subject: &str, role: &str) -> String {
    let claims = serde_json::json!({
        "iss": url, "aud": audience, "sub": subject, "role": role, "exp": u32::MAX,
        "email": format!("{subject}@App.test"), "verified": role == "editor",
    });
    let signed = [r#"{"alg":"HS256"}"#.to_owned(), claims.to_string()]
        .map(|part| BASE64_URL_SAFE_NO_PAD.encode(part))
        .join(".");
    let signature = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes()), signed.as_bytes());
    format!("{signed}.{}", BASE64_URL_SAFE_NO_PAD.encode(signature))
}
