//! Removes abandoned multipart uploads, old records of completed ones, and parts that a crash has orphaned.
//!
//! Every node sweeps. Each step is a compare-and-swap or a delete, so they need not agree on who does.

use std::time::Duration;

use futures_util::TryStreamExt as _;
use holdfast_core::error::Error;
use holdfast_core::limit::Period;
use holdfast_core::sometimes;
use node_env::Workers;

use super::ledger::{Ledger, PARTS, Slot, UPLOADS};

const SWEEP_EVERY_MAX: Period = Period::of_seconds("sweep of parts", 3600, 15);

pub(super) async fn run(ledger: Ledger, expiry: Duration) {
    loop {
        tokio::time::sleep(expiry.min(SWEEP_EVERY_MAX.get())).await;
        log(expire_uploads(&ledger, expiry).await);
        log(delete_orphans(&ledger, PARTS.to_owned()).await);
        Workers::did("looked for abandoned uploads");
    }
}

async fn expire_uploads(ledger: &Ledger, expiry: Duration) -> Result<(), Error> {
    let mut records = ledger.objects(UPLOADS.to_owned(), |key, record| {
        Some((Slot::parse(key.as_str().strip_prefix(UPLOADS)?)?, record.modified_unix_ms))
    });
    while let Some((slot, modified_unix_ms)) = records.try_next().await? {
        let before_unix_ms =
            ledger.backend.clock(&slot.record()).past_unix_ms.saturating_sub(expiry.as_millis() as u64);
        if modified_unix_ms < before_unix_ms {
            log(expire(ledger, &slot, before_unix_ms).await);
        }
    }
    Ok(())
}

pub(super) async fn expire(ledger: &Ledger, slot: &Slot, before_unix_ms: u64) -> Result<(), Error> {
    let upload = ledger.load(slot).await?;
    if upload.result().is_some() {
        ledger.remove(&upload).await?;
    } else if ledger.parts(&upload.slot).await?.values().all(|part| part.modified_unix_ms < before_unix_ms) {
        sometimes!("a multipart upload expires");
        ledger.abort(upload).await?;
        tracing::info!(upload = slot.row, "aborted an abandoned multipart upload");
    }
    Ok(())
}

/// A record is written before its first part, so parts without one are never needed.
pub(super) async fn delete_orphans(ledger: &Ledger, under: String) -> Result<(), Error> {
    let mut pages = ledger.pages(under, None);
    while let Some(page) = pages.try_next().await? {
        for prefix in page.prefixes {
            if let Some(slot) = prefix.strip_prefix(PARTS).and_then(Slot::parse)
                && ledger.has_ended(&slot).await == Ok(true)
            {
                sometimes!("the parts of an ended upload are swept");
                log(ledger.delete_parts(&slot).await);
            }
        }
    }
    Ok(())
}

fn log(result: Result<(), Error>) {
    if let Err(error) = result {
        tracing::debug!(%error, "a step of the multipart sweep failed; the next sweep repeats it");
    }
}
