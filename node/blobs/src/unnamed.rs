//! The upload files on this replica that no record names: when each goes, and whose quota it counts towards.
//!
//! An unfinished upload stays as long as its client goes on with it, and counts. One that has ended counts no more, so
//! nothing can keep it beyond a fixed time without making it count again.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::time::Duration;

use holdfast_core::ids::{BucketName, ObjectName, UploadId};
use tokio::time::Instant;

use crate::SEALED_FOR;

/// Bytes that a record has named stay so long after anybody read them: a reader comes again for each chunk.
const READERS_FOR: Duration = Duration::from_secs(30);
/// Readers keep them for at most this many times as long: ten minutes.
const READERS_FACTOR_MAX: u32 = 20;
/// The text of all owners. Uploads beyond it have no owner after a restart, until their next chunk.
pub(crate) const OWNERS_BYTES_MAX: usize = 16 << 20;

/// All such files.
pub(crate) struct Unnamed {
    files: BTreeMap<UploadId, File>,
    /// Until when each file that has ever ended may stay uncounted. Reviving it and ending it again does not move that.
    latest: BTreeMap<UploadId, Instant>,
    /// Since when each file has been waiting for a version of its key.
    postponed: BTreeMap<UploadId, Instant>,
    /// How long an unfinished upload stays without a use.
    expiry: Duration,
}

/// An unfinished upload.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Owned {
    /// The object that it is to become.
    pub name: ObjectName,
    /// Received so far.
    pub bytes: u64,
}

struct File {
    goes_at: Instant,
    used_at: Instant,
    state: State,
}

enum State {
    /// `None`: it was found at a start, or came through a node of the first release.
    Unfinished(Option<Owned>),
    /// Its object was replaced or deleted, or it was aborted after its seal. It goes by this time.
    Ended(Instant),
}

impl Unnamed {
    pub(crate) fn new(expiry: Duration) -> Self {
        Self { files: BTreeMap::new(), latest: BTreeMap::new(), postponed: BTreeMap::new(), expiry }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.files.is_empty()
    }

    pub(crate) fn contains(&self, id: UploadId) -> bool {
        self.files.contains_key(&id)
    }

    pub(crate) fn has_ended(&self, id: UploadId) -> bool {
        self.files.get(&id).is_some_and(|file| matches!(file.state, State::Ended(_)))
    }

    /// Somebody writes, lists or seals it. `bytes`: what has arrived, if its file is open.
    pub(crate) fn on_used(&mut self, id: UploadId, name: Option<&ObjectName>, bytes: Option<u64>) {
        let (now, sealed_for) = (Instant::now(), SEALED_FOR.min(self.expiry));
        let file = self.files.entry(id).or_insert(File {
            goes_at: now,
            used_at: now,
            state: State::Unfinished(None),
        });
        file.used_at = now;
        let known = match &file.state {
            // As when a change of metadata loses a race with an overwrite.
            State::Ended(latest) if now + sealed_for <= *latest => return file.goes_at = now + sealed_for,
            State::Ended(_) => None,
            State::Unfinished(owned) => owned.as_ref(),
        };
        let bytes = bytes.or(known.map(|known| known.bytes)).unwrap_or(0);
        let name = name.or(known.map(|known| &known.name)).cloned();
        file.state = State::Unfinished(name.map(|name| Owned { name, bytes }));
        file.goes_at = now + self.expiry;
    }

    /// It was found on the disk, and stays for `time`.
    pub(crate) fn on_found(&mut self, id: UploadId, owned: Option<Owned>, time: Duration) {
        let now = Instant::now();
        self.files.entry(id).or_insert(File {
            goes_at: now + time,
            used_at: now,
            state: State::Unfinished(owned),
        });
    }

    /// The record that named it was replaced.
    pub(crate) fn on_replaced(&mut self, id: UploadId) {
        let left = self.latest(id).saturating_duration_since(Instant::now());
        self.end_after(id, self.readers_for().min(left));
    }

    /// Its client has given it up after its seal.
    pub(crate) fn on_aborted(&mut self, id: UploadId) {
        if !self.contains(id) {
            return;
        }
        self.hurry(id, SEALED_FOR);
        let latest = self.latest(id);
        if let Some(file) = self.files.get_mut(&id).filter(|file| file.goes_at <= latest) {
            file.state = State::Ended(latest);
        }
    }

    /// It is to go after `time`, and counts no more.
    pub(crate) fn end_after(&mut self, id: UploadId, time: Duration) {
        let (now, state) = (Instant::now(), State::Ended(self.latest(id)));
        self.files.insert(id, File { goes_at: now + time, used_at: now, state });
    }

    /// Keeps a file that was due, for longer each time. Returns `false` after an expiry, because a lost version never arrives.
    pub(crate) fn postpone(&mut self, id: UploadId) -> bool {
        let waited = self.postponed.entry(id).or_insert_with(Instant::now).elapsed();
        let Some(left) = self.expiry.checked_sub(waited).filter(|left| !left.is_zero()) else { return false };
        let pause = waited.clamp(self.readers_for(), READERS_FACTOR_MAX * self.readers_for());
        self.end_after(id, pause.min(left));
        true
    }

    /// Keeps a file that other replicas may rely on, for longer each time and without an end.
    pub(crate) fn ask_again_later(&mut self, id: UploadId) {
        let waited = self.postponed.entry(id).or_insert_with(Instant::now).elapsed();
        self.end_after(id, (waited / 2).min(READERS_FACTOR_MAX * self.readers_for()));
    }

    pub(crate) fn forget_postponement(&mut self, id: UploadId) {
        self.postponed.remove(&id);
    }

    /// If it is to go, then within `time`.
    pub(crate) fn hurry(&mut self, id: UploadId, time: Duration) {
        if let Some(file) = self.files.get_mut(&id) {
            file.goes_at = file.goes_at.min(Instant::now() + time);
        }
    }

    /// Somebody reads it.
    pub(crate) fn on_read(&mut self, id: UploadId) {
        let until = Instant::now() + self.readers_for();
        if let Some(file) = self.files.get_mut(&id) {
            let latest = match file.state {
                State::Ended(latest) => latest,
                State::Unfinished(_) => file.used_at + self.expiry,
            };
            file.goes_at = file.goes_at.max(until.min(latest));
        }
    }

    /// A response is still sending it. Connections that stall are closed, so only the expiry limits this.
    pub(crate) fn on_held(&mut self, id: UploadId) {
        let until = Instant::now() + self.readers_for();
        if let Some(file) = self.files.get_mut(&id) {
            file.goes_at = file.goes_at.max(until.min(file.used_at + self.expiry));
        }
    }

    /// A record names it, or its file is gone.
    pub(crate) fn remove(&mut self, id: UploadId) {
        self.files.remove(&id);
        self.postponed.remove(&id);
    }

    /// Removes it if it is still to go now.
    pub(crate) fn take_due(&mut self, id: UploadId) -> bool {
        let is_due = self.files.get(&id).is_some_and(|file| Instant::now() >= file.goes_at);
        if is_due {
            self.files.remove(&id);
            self.latest.remove(&id);
        }
        is_due
    }

    /// Those that are to go now.
    pub(crate) fn due(&mut self) -> Vec<UploadId> {
        let now = Instant::now();
        self.latest.retain(|_, latest| now <= *latest + self.expiry);
        self.postponed.retain(|_, since| now <= *since + 2 * self.expiry);
        self.files.iter().filter(|(_, file)| now >= file.goes_at).map(|(id, _)| *id).collect()
    }

    /// Each, with the time since its last use.
    pub(crate) fn idle(&self) -> impl Iterator<Item = (UploadId, Duration)> {
        self.files.iter().map(|(id, file)| (*id, file.used_at.elapsed()))
    }

    /// The unfinished uploads under a prefix, each with the time since its last use.
    pub(crate) fn under(&self, bucket: &BucketName, prefix: &str) -> Vec<(UploadId, Owned, Duration)> {
        self.owned()
            .filter(|(_, Owned { name, .. }, _)| {
                name.bucket == *bucket && name.key.as_str().starts_with(prefix)
            })
            .map(|(id, owned, used_at)| (id, owned.clone(), used_at.elapsed()))
            .collect()
    }

    /// A line `ID BYTES BUCKET/KEY` for each unfinished upload. An upload's own file has no owner until it is sealed.
    pub(crate) fn owners_text(&self) -> String {
        let mut text = String::new();
        for (id, Owned { name, bytes }, _) in self.owned() {
            if text.len() >= OWNERS_BYTES_MAX {
                break;
            }
            writeln!(text, "{id} {bytes} {}/{}", name.bucket, name.key)
                .expect("writing to a String cannot fail");
        }
        text
    }

    fn owned(&self) -> impl Iterator<Item = (UploadId, &Owned, Instant)> {
        self.files.iter().filter_map(|(id, file)| match &file.state {
            State::Unfinished(Some(owned)) => Some((*id, owned, file.used_at)),
            _ => None,
        })
    }

    fn readers_for(&self) -> Duration {
        READERS_FOR.min(self.expiry)
    }

    /// An end that lies an expiry back is forgotten: the file has counted since.
    fn latest(&mut self, id: UploadId) -> Instant {
        let now = Instant::now();
        let first = self.latest.get(&id).copied().filter(|latest| now <= *latest + self.expiry);
        let latest = first.unwrap_or(now + READERS_FACTOR_MAX * self.readers_for());
        self.latest.insert(id, latest);
        latest
    }
}

/// Reads what [`Unnamed::owners_text`] wrote.
pub(crate) fn parse_owners(text: &str) -> BTreeMap<UploadId, Owned> {
    let parse = |line: &str| {
        let (id, rest) = line.split_once(' ')?;
        let (bytes, name) = rest.split_once(' ')?;
        let (bucket, key) = name.split_once('/')?;
        Some((
            id.parse().ok()?,
            Owned { name: ObjectName::new(bucket, key).ok()?, bytes: bytes.parse().ok()? },
        ))
    };
    text.split('\n').filter_map(parse).collect()
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    const ID: UploadId = UploadId(7);
    const DAY: Duration = Duration::from_secs(86_400);

    fn name() -> ObjectName {
        ObjectName::new("b", "a b/ é ").unwrap()
    }

    fn counted(unnamed: &Unnamed) -> u64 {
        unnamed.under(&name().bucket, "a").iter().map(|(_, owned, _)| owned.bytes).sum()
    }

    #[tokio::test(start_paused = true)]
    async fn reads_keep_a_replaced_file_for_ten_minutes_at_most() {
        let (mut unnamed, began) = (Unnamed::new(DAY), Instant::now());
        unnamed.on_replaced(ID);
        for _ in 0..1000 {
            if unnamed.take_due(ID) {
                break;
            }
            unnamed.on_read(ID);
            sleep(Duration::from_secs(10)).await;
        }
        assert_eq!(began.elapsed(), Duration::from_secs(600));
    }

    #[tokio::test(start_paused = true)]
    async fn an_ended_upload_that_is_kept_in_use_counts_again() {
        let mut unnamed = Unnamed::new(DAY);
        unnamed.on_used(ID, Some(&name()), Some(5));
        assert_eq!(counted(&unnamed), 5);
        unnamed.on_aborted(ID);
        for minute in 0..30 {
            unnamed.on_used(ID, Some(&name()), Some(5));
            unnamed.on_aborted(ID);
            assert_eq!(counted(&unnamed), if minute < 9 { 0 } else { 5 });
            sleep(Duration::from_secs(60)).await;
        }
    }

    #[tokio::test(start_paused = true)]
    async fn completing_and_deleting_it_again_does_not_keep_a_file() {
        let (mut unnamed, began) = (Unnamed::new(DAY), Instant::now());
        for _ in 0..1000 {
            unnamed.on_replaced(ID);
            sleep(Duration::from_secs(5)).await;
            if unnamed.take_due(ID) {
                break;
            }
            unnamed.on_used(ID, Some(&name()), Some(5));
            unnamed.remove(ID);
        }
        assert_eq!(began.elapsed(), Duration::from_secs(600));
    }

    #[tokio::test(start_paused = true)]
    async fn a_file_waits_for_a_version_for_one_expiry_at_most() {
        let mut unnamed = Unnamed::new(DAY);
        let began = Instant::now();
        let mut looks = 0;
        while unnamed.postpone(ID) {
            looks += 1;
            while !unnamed.take_due(ID) {
                sleep(Duration::from_secs(30)).await;
            }
        }
        assert_eq!(began.elapsed(), DAY);
        assert!(looks < 150, "{looks}");
    }

    #[tokio::test]
    async fn owners_are_read_back() {
        let mut unnamed = Unnamed::new(DAY);
        unnamed.on_used(ID, Some(&name()), Some(5));
        unnamed.on_used(UploadId(8), None, Some(5));
        assert_eq!(unnamed.owners_text(), "00000000000000000000000000000007 5 b/a b/ é \n");
        assert_eq!(parse_owners(&unnamed.owners_text()), [(ID, Owned { name: name(), bytes: 5 })].into());
    }
}
