//! Objects that are written before the first fault and never again, so that no later write or read repair hides their
//! loss. They crowd into the partitions of the first hot keys, which faults and moves aim at.

use std::collections::BTreeMap;

use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use holdfast::{Client, DeleteOptions, Entry, Error, GetOptions, PutOptions};
use holdfast_core::ids::ObjectName;

use super::{list, patiently};
use crate::disk::KEYS_BEGIN;
use crate::plan::Plan;
use crate::random::Random;
use crate::released::Released;
use crate::workload::keys;
use crate::world::partition_of;

pub(super) const BUCKET: &str = "cold";
const PARTITIONS: usize = 2;
const AT_ONCE: usize = 16;

/// By key. `None`: it is deleted after its put.
pub(super) struct Cold(BTreeMap<String, Option<Bytes>>);

impl Cold {
    pub(super) fn new(plan: &Plan) -> Self {
        let hot: Vec<_> = keys(plan.keys.min(PARTITIONS)).iter().map(|key| partition_of(key)).collect();
        let is_crowded =
            |key: &String| ObjectName::new(BUCKET, key).is_ok_and(|name| hot.contains(&name.partition()));
        let names = (0..u32::MAX).map(|number| format!("{KEYS_BEGIN}c{number}")).filter(is_crowded);
        let with_body = |key: String| {
            let mut random = Random::new(plan.seed, &key);
            let mut body = vec![0; random.pick(&[0, 100, 100, 3_000])];
            random.fill(&mut body);
            (key, (!random.one_in(5)).then(|| body.into()))
        };
        Self(names.take(plan.cold_keys).map(with_body).collect())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) async fn write(&self, client: &Client) -> Result<(), Error> {
        let write = |(key, body): (String, Option<Bytes>)| async move {
            client.put(BUCKET, &key, body.clone().unwrap_or_default(), PutOptions::default()).await?;
            if body.is_none() {
                client.delete(BUCKET, &key, DeleteOptions::default()).await?;
            }
            Ok(())
        };
        stream::iter(self.0.clone()).map(Ok).try_for_each_concurrent(AT_ONCE, write).await
    }

    /// Where damage has left no quorum an error will do, but never a wrong answer.
    pub(super) async fn check(&self, client: &Client, must_serve: bool) -> Result<(), String> {
        if self.is_empty() {
            return Ok(());
        }
        let listed = match patiently(|| list(client, BUCKET, "", "")).await {
            Ok(listed) => listed,
            Err(error) => {
                return if must_serve {
                    Err(format!("cold objects cannot be listed: {error}"))
                } else {
                    Ok(())
                };
            }
        };
        let stored = self.0.iter().filter(|(_, body)| body.is_some()).map(|(key, _)| key.as_str());
        if !listed.iter().map(Entry::name).eq(stored.clone()) {
            return Err(format!(
                "a listing shows {} cold objects instead of {}",
                listed.len(),
                stored.count()
            ));
        }
        let check = |(key, body): (String, Option<Bytes>)| async move {
            match patiently(|| client.get(BUCKET, &key, GetOptions::default())).await {
                Ok(object) if Some(&object.body) == body.as_ref() => Ok(()),
                Err(error) if if error.is_not_found() { body.is_none() } else { !must_serve } => Ok(()),
                got => Err(format!("{key} is not as it was written: {:?}", got.map(|object| object.info))),
            }
        };
        stream::iter(self.0.clone()).map(Ok).try_for_each_concurrent(AT_ONCE, check).await
    }
}

/// Every object of the released folders reads as its writer saw it. Errors count as in [`Cold::check`].
pub(super) async fn check_released(
    client: &Client,
    released: &Released,
    must_serve: bool,
) -> Result<(), String> {
    for (bucket, key, written) in Vec::from_iter(released.objects()) {
        let got = patiently(|| client.get(&bucket, &key, GetOptions::default())).await;
        match got.map(|object| hex::encode(ring::digest::digest(&ring::digest::SHA256, &object.body))) {
            Ok(sha256) if written.as_ref().is_some_and(|written| written.sha256 == sha256) => {}
            Err(error) if error.is_not_found() && written.is_none() => {}
            Err(error) if !error.is_not_found() && !must_serve => break,
            got => return Err(format!("{bucket}/{key} is not as the released version wrote it: {got:?}")),
        }
    }
    Ok(())
}
