//! Users race to put, change, copy to and delete the keys of a shared folder, under a rule with `owner = true`.
//!
//! The oracle: once a user's put is acknowledged, no other user's write to that key succeeds at a later version, until the
//! owner begins to delete it.

use holdfast::{Client, Code, DeleteOptions, Error, MetadataChange, PutOptions, Version};
use parking_lot::Mutex;

use crate::fired::fire;
use crate::random::Random;

pub(super) const RULES: &str = "[[allow]]\nprefix = 'shared/'\nverbs = ['read', 'create']\n\
    [[allow]]\nprefix = 'shared/'\nverbs = ['replace', 'delete']\nowner = true\n";
const KEYS: usize = 3;

#[derive(Default)]
pub(super) struct Owners(Mutex<[Key; KEYS]>);

#[derive(Default)]
struct Key {
    /// Whose it is for certain, and since which version.
    holder: Option<(usize, Version)>,
    /// By user: deletes that were begun, and those that have ended with a known outcome.
    deletes: [(u32, u32); 2],
}

impl Owners {
    pub(super) async fn call(
        &self,
        client: &Client,
        bucket: &str,
        user: usize,
        random: &mut Random,
    ) -> Result<(), String> {
        let (at, choice) = (random.index(KEYS), random.below(8));
        let (key, is_delete) = (&format!("shared/{at}"), choice < 2);
        if is_delete {
            let state = &mut self.0.lock()[at];
            state.deletes[user].0 += 1;
            state.holder.take_if(|(holder, _)| *holder == user);
        }
        let (_, ended_before) = self.0.lock()[at].deletes[user];
        let written: Result<Option<Version>, Error> = match choice {
            0 | 1 => client
                .delete(bucket, key, DeleteOptions::default())
                .await
                .map(|done| done.version.filter(|_| done.found)),
            2 => client
                .set_metadata(bucket, key, MetadataChange::default().content_type("a/b"))
                .await
                .map(|info| Some(info.version)),
            3 => client
                .copy(bucket, &format!("shared/{}", (at + 1) % KEYS), key, Default::default())
                .await
                .map(|info| Some(info.version)),
            _ => {
                client.put(bucket, key, "shared", PutOptions::default()).await.map(|info| Some(info.version))
            }
        };
        let state = &mut self.0.lock()[at];
        let written = written.inspect_err(super::check_error);
        let code = written.as_ref().err().map(Error::code);
        state.deletes[user].1 += u32::from(is_delete && code != Some(&Code::OutcomeUnknown));
        fire("not-the-owner", u64::from(code == Some(&Code::Forbidden)));
        let Ok(Some(version)) = written else { return Ok(()) };
        if let Some((holder, since)) =
            state.holder.filter(|(holder, since)| *holder != user && *since < version)
        {
            return Err(format!(
                "user {user} wrote {key} as {version}, which user {holder} owns since {since}"
            ));
        }
        // No delete of this user was under way at any time during the call.
        if !is_delete && state.deletes[user].0 == ended_before {
            state.holder = Some((user, version));
        }
        Ok(())
    }
}
