//! Deployers who race and are killed, and visitors. The oracle `site`: each asset of a served page loads, from any node.

use std::collections::BTreeMap;
use std::io::Cursor;
use std::time::Duration;

use holdfast::{Client, Code, Error};
use holdfast_core::site::CURRENT_CACHED_MS;
use http::Request;
use node_site::{Deployer, Open};
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};

use super::{check_error, patiently};
use crate::client::SimClient;
use crate::cluster_node::ADMIN_KEY;
use crate::excuses::{Check, Excuse};
use crate::fired::fire;
use crate::hooks::now;
use crate::random::Random;

const BUCKET: &str = "www";
const CONFIG: &str = "public_read = true\n[website]\ndomains = ['www.test']\nfallback = 'index.html'";
const KEEP: usize = 3;

#[derive(Default)]
pub(super) struct Site {
    /// For each change of the live release: until when a node may serve the one before.
    swaps: Mutex<Vec<Duration>>,
}

impl Site {
    pub(super) async fn prepare(client: &Client) -> Result<(), Error> {
        client.set_token(ADMIN_KEY)?;
        patiently(|| client.configure_bucket(BUCKET, CONFIG)).await?;
        patiently(|| async { Self::default().publish(client, now().as_micros() as u64, false).await }).await
    }

    pub(super) async fn call(&self, client: &SimClient, mut random: Random) -> Result<(), String> {
        if !random.one_in(3) {
            return self.visit(client, &mut random).await;
        }
        let (client, life) = (client.any(&mut random), random.log_ms(20, 60_000));
        let ended = timeout(life, self.publish(&client, random.bits(), random.one_in(5))).await;
        fire("site-published", ended.is_ok_and(|ended| ended.inspect_err(check_error).is_ok()).into());
        Ok(())
    }

    /// A page names its assets, and each asset holds its own name.
    async fn publish(&self, client: &Client, build: u64, rolls_back: bool) -> Result<(), Error> {
        let mut deployer = Deployer::read(client, BUCKET).await?;
        let assets = [format!("{build}.js"), format!("assets/shared.3f2a9c1{}.png", build % 2)];
        let bodies = BTreeMap::from_iter(
            assets
                .iter()
                .map(|name| (name.clone(), name.clone()))
                .chain([("index.html".to_owned(), assets.join(" "))]),
        );
        let files = bodies
            .iter()
            .map(|(name, body)| (name.clone(), (blake3::hash(body.as_bytes()).into(), body.len() as u64)))
            .collect();
        let open: Open<'_> = &|name| Ok(Box::new(Cursor::new(bodies[name].clone())));
        let release = match deployer.releases.previous().filter(|_| rolls_back) {
            Some(previous) => previous.clone(),
            None => deployer.upload(&files, &deployer.live_files().await?, open, build).await?,
        };
        let at = self.swaps.lock().len();
        self.swaps.lock().push(Duration::MAX);
        self.swaps.lock()[at] = match deployer.publish(release, KEEP).await {
            Ok(()) => now(),
            Err(error) if matches!(error.code(), Code::ConditionFailed(_)) => Duration::ZERO,
            Err(error) => return Err(error),
        };
        deployer.prune().await.map(drop)
    }

    async fn visit(&self, client: &SimClient, random: &mut Random) -> Result<(), String> {
        let (began, mut paths) = (now(), vec![random.pick(&["", "deep/link"]).to_owned()]);
        while let Some(path) = paths.pop() {
            let request = Request::get(format!("/{path}")).header("host", "www.test");
            let answer = client.request_any(request, random, Duration::from_secs(5)).await;
            let Some(answer) = answer.filter(|answer| !answer.status().is_server_error()) else { continue };
            let (status, body) = (answer.status(), String::from_utf8_lossy(answer.body()));
            let may_be_pruned = self.swaps.lock().iter().filter(|until| **until >= began).count() >= KEEP;
            let is_found =
                Excuse::PrunedRelease.passes(Check { holds: status != 404, is_excused: may_be_pruned });
            match status.as_u16() {
                200 if !path.contains('.') => paths.extend(body.split(' ').map(str::to_owned)),
                200 if body == path => fire("site-asset-loaded", 1),
                404 if is_found => {}
                _ => return Err(format!("/{path} is answered with {status}: {body}")),
            }
            sleep(random.log_ms(1, CURRENT_CACHED_MS)).await;
        }
        Ok(())
    }
}
