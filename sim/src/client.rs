//! A real client on a simulated host, whose operations are written down.

pub(crate) mod body;
mod copies;
mod copy;
mod http;
mod list;
mod many;
mod others;
mod plain;
mod reports;
mod streams;

pub use plain::Course;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use holdfast::{
    Client, ClientOptions, Code, Condition, DeleteOptions, Deleted, Error, GetOptions, OpId, Outcome,
    PutOptions, Range, Version,
};
use holdfast_core::ids::{ObjectName, UploadId};
use parking_lot::Mutex;

use crate::ambient::{SimAmbient, WallClock};
use crate::availability::Call;
use crate::browser::web::{Doubled, Web};
use crate::browser::{Browser, PutParts};
use crate::history::{Action, History, OpNumber, Seen};
use crate::host::HostId;
use crate::net::SimNet;
use crate::oracles::Oracles;
use crate::random::Random;
use crate::registry::{self, SimRegistry};
use crate::trace::Trace;
use body::{body_ending_in, body_of, text_in, text_of};
use others::{address, with_token};

/// The metadata that names the put an object was written by, so that heads and listings tell it too.
const TEXT: &str = "text";
/// The bucket of all simulated objects.
pub const BUCKET: &str = "sim";

/// One client. Clones are the same client.
#[derive(Clone)]
pub struct SimClient {
    name: Arc<str>,
    client: Client,
    /// It is a page in a browser, which speaks grpc-web.
    browser: Option<Arc<Browser>>,
    /// For requests of its own making.
    web: Web,
    endpoints: Arc<Vec<String>>,
    net: SimNet,
    token: Option<&'static str>,
    random: Random,
    history: History,
    oracles: Oracles,
    trace: Trace,
    puts: Arc<Mutex<u64>>,
}

/// What a client is made of.
#[derive(Clone)]
pub(crate) struct ClientPlace {
    pub(crate) name: String,
    pub(crate) host: HostId,
    pub(crate) net: SimNet,
    /// What it sends with every request.
    pub(crate) token: Option<&'static str>,
    pub(crate) endpoints: Vec<String>,
    pub(crate) random: Random,
    pub(crate) clock: WallClock,
    /// How long an operation may take.
    pub(crate) timeout: Duration,
    /// Whether it is a page in a browser.
    pub(crate) is_browser: bool,
    /// Which of its requests are sent twice.
    pub(crate) doubled: Doubled,
    pub(crate) history: History,
    pub(crate) oracles: Oracles,
    pub(crate) trace: Trace,
    /// Puts of all programs that were this client, so that no two write the same.
    pub(crate) puts: Arc<Mutex<u64>>,
}

impl SimClient {
    /// On the current host's runtime.
    pub(crate) fn new(place: ClientPlace) -> Self {
        let ClientPlace {
            name,
            host: _,
            net,
            token,
            endpoints,
            random,
            clock,
            timeout,
            is_browser,
            doubled,
            history,
            oracles,
            trace,
            puts,
        } = place;
        let ambient = Arc::new(SimAmbient::new(random.fork("ambient"), clock));
        let browser = is_browser.then(|| {
            let (net, endpoints) = (net.clone(), endpoints.clone());
            Arc::new(
                Browser::new(net, endpoints, ambient.clone(), random.fork("browser"), timeout, doubled)
                    .with_token(token),
            )
        });
        let web = Web::of_program(net.clone()).with_token(token);
        let mut options = ClientOptions::with_connect(endpoints.clone(), Arc::new(net.clone()));
        options.ambient = ambient;
        options.timeout = timeout;
        let client = with_token(options, token);
        let endpoints = Arc::new(endpoints);
        let name = name.into();
        Self { name, client, browser, web, endpoints, net, token, random, history, oracles, trace, puts }
    }

    /// A page in a browser is not looked at any more.
    pub(crate) fn hide(&self) {
        self.browser.iter().for_each(|browser| browser.hide());
    }

    /// Its host's name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The real client, for what is not written down.
    pub fn raw(&self) -> &Client {
        &self.client
    }

    /// The network as this client's machine sees it.
    pub fn net(&self) -> Arc<dyn node::env::Net> {
        Arc::new(self.net.clone())
    }

    /// A stream of choices for a part of this client's work.
    pub fn random(&self, part: &str) -> Random {
        self.random.fork(part)
    }

    /// Writes a body that no other operation writes; `filler` more bytes follow its text.
    pub async fn put(&self, key: &str, condition: Condition, filler: usize) -> Result<Version, Error> {
        let (op, text) = self.begin_put(key, condition);
        let result = self.send_put(key, &text, condition, filler, None).await;
        self.end_put(op, key, &result);
        result
    }

    /// Writes a large body under an upload id. Not for pages.
    pub async fn put_upload(&self, key: &str, filler: usize, upload: UploadId) -> Result<Version, Error> {
        let (op, text) = self.begin_put(key, Condition::Always);
        let options = PutOptions { upload_id: Some(upload), ..PutOptions::default() };
        let result = self.send_natively(key, &text, filler, options).await;
        self.end_put(op, key, &result);
        result
    }

    /// As [`Self::put`]; when the outcome is unknown, asks for it until it is known or `patience` is over.
    pub async fn put_settled(
        &self,
        key: &str,
        condition: Condition,
        filler: usize,
        patience: Duration,
    ) -> Result<Version, Error> {
        let (op, text) = self.begin_put(key, condition);
        let result = self.send_put(key, &text, condition, filler, None).await;
        let Err(error) = &result else {
            self.end_put(op, key, &result);
            return result;
        };
        match self.settled(op, key, error, patience).await {
            Some(version) => {
                self.history.end(op, Seen::Wrote(version));
                Ok(version)
            }
            None => result,
        }
    }

    /// Asks for the outcome of a mutation that ended with an error, also where that says what became of it: then the
    /// two must agree. The version, if it took effect; otherwise its end is in the history.
    async fn settled(&self, op: OpNumber, key: &str, error: &Error, patience: Duration) -> Option<Version> {
        let unknown = matches!(error.code(), Code::OutcomeUnknown);
        if !unknown {
            self.history.end(op, self.refused(key, error));
            // Whatever is still on its way may arrive first.
            let mut random = self.random.fork(&format!("settle {op:?}"));
            tokio::time::sleep(random.log_ms(1, 300)).await;
        }
        let outcome = match error.op_id() {
            Some(op_id) => self.outcome(key, op_id, patience).await,
            None => None,
        };
        let version = outcome.flatten();
        if let (Some(version), false) = (version, unknown) {
            panic!("{} was told {error}, and that the same mutation took effect as {version:?}", self.name);
        }
        if unknown && version.is_none() {
            if let (Some(None), Some(op_id)) = (outcome, error.op_id()) {
                self.never(key, op_id);
            }
            self.history.end(op, if outcome.is_some() { Seen::Nothing } else { self.refused(key, error) });
        }
        version
    }

    /// As [`Self::put`]; when the outcome is unknown, asks again under the same op id, until it is known or `patience`
    /// is over.
    pub async fn put_again(
        &self,
        key: &str,
        condition: Condition,
        filler: usize,
        patience: Duration,
    ) -> Result<Version, Error> {
        if self.browser.is_some() {
            // It has no way to ask again under the same op id.
            return self.put_settled(key, condition, filler, patience).await;
        }
        let (op, text) = self.begin_put(key, condition);
        let mut result = self.send_put(key, &text, condition, filler, None).await;
        let end = tokio::time::Instant::now() + patience;
        while let Err(error) = &result
            && let (Code::OutcomeUnknown, Some(op_id)) = (error.code(), error.op_id())
            && tokio::time::Instant::now() < end
        {
            self.note(error);
            result = self.send_put(key, &text, condition, filler, Some(op_id)).await;
        }
        self.end_put(op, key, &result);
        result
    }

    /// As [`Self::put`]; asks for its outcome too, `wait` after it was sent. Either may be first.
    pub async fn put_asked(
        &self,
        key: &str,
        condition: Condition,
        filler: usize,
        wait: Duration,
    ) -> Option<Version> {
        if self.browser.is_some() {
            // It has no way to know its op id before.
            return self.put_settled(key, condition, filler, Duration::from_secs(5)).await.ok();
        }
        let (op, text) = self.begin_put(key, condition);
        let op_id = self.client.fresh_op_id();
        let put = self.send_put(key, &text, condition, filler, Some(op_id));
        let asked = async {
            tokio::time::sleep(wait).await;
            self.client.outcome(BUCKET, key, op_id).await
        };
        let (result, outcome) = tokio::join!(put, asked);
        let seen = match (&result, &outcome) {
            (Ok(version), Ok(Outcome::Fenced)) => {
                panic!("{} has written {text} as {version:?}, and is told that it was fenced", self.name)
            }
            (Ok(version), Ok(Outcome::Committed(told))) => {
                assert_eq!(version, told, "{} is told two versions of {text}", self.name);
                Seen::Wrote(*version)
            }
            (Ok(version), _) => Seen::Wrote(*version),
            (Err(error), Ok(Outcome::Committed(version))) => {
                let unknown = matches!(error.code(), Code::OutcomeUnknown);
                assert!(unknown, "{text} took effect, {} is told {error}", self.name);
                Seen::Wrote(*version)
            }
            (Err(error), Ok(Outcome::Fenced)) if matches!(error.code(), Code::OutcomeUnknown) => {
                Seen::Nothing
            }
            (Err(error), _) => self.refused(key, error),
        };
        let version = if let Seen::Wrote(version) = seen { Some(version) } else { None };
        self.history.end(op, seen);
        version
    }

    fn next_number(&self) -> u64 {
        let mut numbers = self.puts.lock();
        *numbers += 1;
        *numbers
    }

    fn begin_put(&self, key: &str, condition: Condition) -> (OpNumber, String) {
        let text = format!("{}:{}", self.name, self.next_number());
        (self.history.begin(&self.name, key, Action::Put(text.clone(), condition)), text)
    }

    async fn send_put(
        &self,
        key: &str,
        text: &str,
        condition: Condition,
        filler: usize,
        op_id: Option<OpId>,
    ) -> Result<Version, Error> {
        if let Some(browser) = &self.browser {
            let body = body_of(text, filler);
            let metadata = vec![TEXT.to_owned(), text.to_owned()];
            return self
                .call()
                .writing(key)
                .of(browser.put(PutParts { key, body, metadata, condition }))
                .await;
        }
        let put =
            self.send_natively(key, text, filler, PutOptions { condition, op_id, ..PutOptions::default() });
        self.call().writing(key).of(put).await
    }

    async fn send_natively(
        &self,
        key: &str,
        text: &str,
        filler: usize,
        mut options: PutOptions,
    ) -> Result<Version, Error> {
        options.metadata.insert(TEXT.to_owned(), text.to_owned());
        Ok(self.client.put(BUCKET, key, body_of(text, filler), options).await?.version)
    }

    fn end_put(&self, op: OpNumber, key: &str, result: &Result<Version, Error>) {
        let seen = match result {
            Ok(version) => Seen::Wrote(*version),
            Err(error) => self.refused(key, error),
        };
        self.history.end(op, seen);
    }

    /// `Some(None)`: it never happened and never will. `None`: nobody told.
    async fn outcome(&self, key: &str, op_id: OpId, patience: Duration) -> Option<Option<Version>> {
        let asked = async {
            loop {
                let asked = match &self.browser {
                    Some(browser) => browser.outcome(key, op_id).await,
                    None => self.client.outcome(BUCKET, key, op_id).await,
                };
                match asked {
                    Ok(Outcome::Committed(version)) => return Some(Some(version)),
                    Ok(Outcome::Fenced) => return Some(None),
                    Ok(Outcome::Unknown) => return None,
                    Err(error) => self.note(&error),
                }
            }
        };
        tokio::time::timeout(patience, asked).await.unwrap_or(None)
    }

    /// Deletes, half of the time under an op id of its own choice. That is a repetition to the real client, which then
    /// takes no fresh id: it errors where the id is fenced, or older than what the key remembers.
    pub async fn delete(&self, key: &str, condition: Condition) -> Result<bool, Error> {
        self.delete_once(key, condition, true).await
    }

    /// Deletes as applications do, leaving op ids to the real client.
    pub async fn delete_plainly(&self, key: &str, condition: Condition) -> Result<bool, Error> {
        self.delete_once(key, condition, false).await
    }

    async fn delete_once(&self, key: &str, condition: Condition, may_choose_id: bool) -> Result<bool, Error> {
        let (op, result) = self.send_delete(key, condition, may_choose_id).await;
        if let Err(error) = &result {
            self.history.end(op, self.refused(key, error));
        }
        result
    }

    /// As [`Self::delete`]; after an error, asks for its outcome until it is known or `patience` is over.
    pub async fn delete_settled(
        &self,
        key: &str,
        condition: Condition,
        patience: Duration,
    ) -> Result<bool, Error> {
        let (op, result) = self.send_delete(key, condition, true).await;
        if let Err(error) = &result
            && let Some(version) = self.settled(op, key, error, patience).await
        {
            self.history.end(op, Seen::Deleted(version));
            return Ok(true);
        }
        result
    }

    /// An error's end is not in the history yet.
    async fn send_delete(
        &self,
        key: &str,
        condition: Condition,
        may_choose_id: bool,
    ) -> (OpNumber, Result<bool, Error>) {
        let op = self.history.begin(&self.name, key, Action::Delete(condition));
        // Under an id of its own choice, now and then: then it knows of which operation an answer speaks.
        let known = may_choose_id && self.random.fork(&format!("delete {op:?}")).one_in(2);
        let op_id = known.then(|| self.client.fresh_op_id()).filter(|_| self.browser.is_none());
        let options = DeleteOptions { condition, op_id, ..DeleteOptions::default() };
        let call = self.call().writing(key);
        let result = match &self.browser {
            Some(browser) => call
                .of(browser.delete(key, condition))
                .await
                .map(|(found, version)| Deleted { found, version }),
            None => call.of(self.client.delete(BUCKET, key, options)).await,
        };
        match &result {
            Ok(Deleted { found: true, version }) => {
                let version = version.expect("a node tells the version of the tombstone that it wrote");
                self.history.end(op, Seen::Deleted(version));
            }
            Ok(Deleted { found: false, version }) => {
                if let Some(op_id) = op_id {
                    self.never(key, op_id);
                }
                self.history.end(op, Seen::NothingToDelete(*version));
            }
            Err(_) => {}
        }
        (op, result.map(|deleted| deleted.found))
    }

    /// Reads: the version and the text in front of the body.
    pub async fn get(&self, key: &str) -> Result<Option<(Version, String)>, Error> {
        let op = self.history.begin(&self.name, key, Action::Read);
        let call = self.call().reading(key);
        let got = match &self.browser {
            Some(browser) => call.of(browser.get(key)).await,
            None => call.of(self.fetch(key, op)).await,
        };
        self.end_get(op, got)
    }

    /// Some ask for the end of the body only: the rest follows from its text.
    async fn fetch(&self, key: &str, op: OpNumber) -> Result<(Version, Bytes), Error> {
        let mut random = self.random.fork(&format!("get {op:?}"));
        let range = random.one_in(4).then(|| Range::Last(1 + random.below(2 << 20)));
        let object = self.client.get(BUCKET, key, GetOptions { range, ..GetOptions::default() }).await?;
        let (info, part) = (object.info, object.body);
        if range.is_none() {
            return Ok((info.version, part));
        }
        Ok((info.version, body_ending_in(&text_of(&info.metadata), info.size, &part)))
    }

    /// Reads all of the body, through a client of its own choice, such as [`Self::only`].
    pub async fn get_through(&self, client: &Client, key: &str) -> Result<Option<(Version, String)>, Error> {
        let op = self.history.begin(&self.name, key, Action::Read);
        let got = client.get(BUCKET, key, GetOptions::default()).await;
        self.end_get(op, got.map(|object| (object.info.version, object.body)))
    }

    fn end_get(
        &self,
        op: OpNumber,
        got: Result<(Version, Bytes), Error>,
    ) -> Result<Option<(Version, String)>, Error> {
        match got {
            Ok((version, body)) => {
                let text = text_in(&body);
                self.history.end(op, Seen::Found(version, Some(text.clone())));
                Ok(Some((version, text)))
            }
            Err(error) if error.is_not_found() => {
                self.history.end(op, Seen::Absent(error.version()));
                Ok(None)
            }
            Err(error) => {
                self.note(&error);
                self.history.end(op, Seen::Unknown);
                Err(error)
            }
        }
    }

    /// Reads a head: the version.
    pub async fn head(&self, key: &str) -> Result<Option<Version>, Error> {
        let op = self.history.begin(&self.name, key, Action::Read);
        let call = self.call().reading(key);
        let head = match &self.browser {
            Some(browser) => call.of(browser.head(key)).await.map(|info| of_wire(&info)),
            None => {
                let head = call.of(self.client.head(BUCKET, key)).await;
                head.map(|head| (head.info.version, text_of(&head.info.metadata)))
            }
        };
        match head {
            Ok((version, text)) => {
                self.history.end(op, Seen::Found(version, Some(text)));
                Ok(Some(version))
            }
            Err(error) if error.is_not_found() => {
                self.history.end(op, Seen::Absent(error.version()));
                Ok(None)
            }
            Err(error) => {
                self.note(&error);
                self.history.end(op, Seen::Unknown);
                Err(error)
            }
        }
    }

    /// The fake registry, over this client's network.
    pub fn registry(&self) -> SimRegistry {
        SimRegistry::new(Arc::new(self.net.clone()), format!("registry:{}", registry::PORT))
    }

    /// A call that begins now, for the oracle `available`.
    pub(crate) fn call(&self) -> Call {
        Call::begin(&self.name, self.oracles.oldest_layout())
    }

    /// What a mutation's refusal means for the history.
    fn refused(&self, key: &str, error: &Error) -> Seen {
        let seen = self.meaning(error);
        if let (true, Some(op_id)) = (seen != Seen::Unknown, error.op_id()) {
            self.never(key, op_id);
        }
        seen
    }

    /// It was told that the operation had no effect, and never will.
    fn never(&self, key: &str, op_id: OpId) {
        let name = ObjectName::new(BUCKET, key).expect("a key of the plan");
        self.oracles.never(&self.name, &name, op_id);
    }

    fn meaning(&self, error: &Error) -> Seen {
        let seen = Seen::of_refusal(error);
        if !matches!(seen, Seen::ConditionFailed(_)) {
            self.note(error);
        }
        seen
    }

    fn note(&self, error: &Error) {
        crate::actors::check_error(error);
        self.trace.line(format_args!("client: {} is told {}: {error}", self.name, error.code().name()));
    }
}

/// Version and text of an object, as a browser reads them.
fn of_wire(info: &holdfast_proto::v1::ObjectInfo) -> (Version, String) {
    let version = info.version.parse().expect("the browser's core has read it");
    (version, text_of(&info.metadata))
}
