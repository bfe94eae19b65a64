//! Users share, list and revoke links and sign thumbnails, while anybody follows those URLs through any node.
//!
//! The oracles: a link is served until its revocation begins, and never once that is acknowledged; a listing agrees; a pinned one
//! serves its bytes or nothing; a signer's URL
//! shows the picture of its version or nothing, and an altered one nothing.

use std::io::Cursor;
use std::time::Duration;

use holdfast::{Client, ImageFormat, ImageOptions, PutOptions, ShareLink, UrlOptions};
use http::StatusCode;
use parking_lot::Mutex;

use crate::client::SimClient;
use crate::fired::fire;
use crate::random::Random;

pub(super) const RULES: &str =
    "[[allow]]\nprefix = 'links/'\nverbs = ['read', 'create', 'replace', 'share']\n";
const KEYS: usize = 3;
/// Of every picture. Its width tells the puts apart.
const HEIGHT: u32 = 2;
const ANSWER_WITHIN: Duration = Duration::from_secs(3);

#[derive(Default)]
pub(super) struct Links(Mutex<Vec<Known>>);

#[derive(Clone)]
struct Known {
    link: ShareLink,
    user: usize,
    state: State,
    /// Of the picture that it was made for.
    width: u32,
}

#[derive(Clone, Copy, PartialEq, PartialOrd, Debug)]
enum State {
    Live,
    Revoking,
    Revoked,
}

/// One user's access to the cluster.
pub(super) struct Session<'a> {
    pub(super) web: &'a SimClient,
    pub(super) client: &'a Client,
    pub(super) bucket: &'a str,
    pub(super) user: usize,
}

impl Links {
    pub(super) async fn call(&self, session: &Session<'_>, random: &mut Random) -> Result<(), String> {
        let known = self.0.lock().len();
        match random.below(if known == 0 { 3 } else { 8 }) {
            0 => thumbnail(session, random).await,
            1 | 2 => {
                let Session { client, bucket, user, .. } = *session;
                let key = format!("links/{}", random.index(KEYS));
                let (width, mut options) = (1 + random.below(8) as u32, holdfast::ShareOptions::default());
                if let Ok(info) = client
                    .put(bucket, &key, picture(width), PutOptions::default())
                    .await
                    .inspect_err(super::check_error)
                    && width % 2 == 0
                {
                    options = options.pinned(info.version);
                }
                let Ok(link) = client.share(bucket, &key, options).await.inspect_err(super::check_error)
                else {
                    return Ok(());
                };
                let at = {
                    let mut known = self.0.lock();
                    known.push(Known { link, user, state: State::Live, width });
                    known.len() - 1
                };
                self.follow(session, at, random).await
            }
            3 => self.list(session).await,
            4 | 5 => self.revoke(session, random.index(known), random).await,
            _ => self.follow(session, random.index(known), random).await,
        }
    }

    async fn revoke(&self, session: &Session<'_>, at: usize, random: &mut Random) -> Result<(), String> {
        let Known { link, user, state, .. } = self.0.lock()[at].clone();
        if user == session.user && state == State::Live {
            self.0.lock()[at].state = State::Revoking;
        }
        if session
            .client
            .revoke_share(session.bucket, &link.id)
            .await
            .inspect_err(super::check_error)
            .is_ok_and(|found| found || user == session.user)
        {
            if user != session.user {
                return Err(format!("user {} revoked {link:?} of user {user}", session.user));
            }
            self.0.lock()[at].state = State::Revoked;
        }
        self.follow(session, at, random).await
    }

    async fn follow(&self, session: &Session<'_>, at: usize, random: &mut Random) -> Result<(), String> {
        let Known { link, state: before, width, .. } = self.0.lock()[at].clone();
        let Some(response) = session.web.follow(&link.url, random, ANSWER_WITHIN).await else {
            return Ok(());
        };
        match (response.status(), self.0.lock()[at].state) {
            (StatusCode::OK, _) if before == State::Revoked => {
                Err(format!("{link:?} is served after its revocation"))
            }
            (StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN, State::Live) => {
                Err(format!("{link:?} is refused, and nobody revoked it: {:?}", response.body()))
            }
            (StatusCode::OK, _) if link.pinned && response.body()[..] != picture(width) => {
                Err(format!("{link:?} is pinned, and serves another file"))
            }
            (status, _) => {
                fire("share-link-served", u64::from(status == StatusCode::OK));
                fire("share-link-refused", u64::from(status == StatusCode::UNAUTHORIZED));
                Ok(())
            }
        }
    }

    async fn list(&self, session: &Session<'_>) -> Result<(), String> {
        let before = self.0.lock().clone();
        let Ok(listed) =
            session.client.shares(session.bucket, "links/").await.inspect_err(super::check_error)
        else {
            return Ok(());
        };
        for (Known { link, user, state, .. }, after) in before.iter().zip(self.0.lock().iter()) {
            let (is_listed, is_own) = (listed.iter().any(|other| other.id == link.id), *user == session.user);
            if is_listed && (!is_own || *state == State::Revoked)
                || !is_listed && is_own && after.state == State::Live
            {
                return Err(format!(
                    "{link:?} of user {user} is {state:?}, and listed for {}: {is_listed}",
                    session.user
                ));
            }
        }
        Ok(())
    }
}

async fn thumbnail(
    &Session { web, client, bucket, .. }: &Session<'_>,
    random: &mut Random,
) -> Result<(), String> {
    let (key, width) = (format!("links/{}", random.index(KEYS)), 1 + random.below(8) as u32);
    let Ok(info) =
        client.put(bucket, &key, picture(width), PutOptions::default()).await.inspect_err(super::check_error)
    else {
        return Ok(());
    };
    let Ok(signer) =
        client.signer(bucket, "links/", Default::default()).await.inspect_err(super::check_error)
    else {
        return Ok(());
    };
    let image = ImageOptions::default().height(HEIGHT).format(ImageFormat::Png);
    let url =
        signer.url(&key, UrlOptions::default().version(info.version).image(image)).expect("it is valid");
    if let Some(response) =
        web.follow(&url, random, ANSWER_WITHIN).await.filter(|it| it.status().is_success())
    {
        fire("thumbnail-served", 1);
        let shown = image::load_from_memory(response.body()).map(|picture| picture.width()).ok();
        if shown != Some(width) {
            return Err(format!(
                "{key} has a width of {width} at {}, and its thumbnail {shown:?}",
                info.version
            ));
        }
    }
    let altered = url.replace(random.pick(&["&version=", "&height=", "&format="]), "&other=");
    match web.follow(&altered, random, ANSWER_WITHIN).await {
        Some(response) if response.status().is_success() => {
            Err(format!("the altered URL {altered} is served"))
        }
        _ => Ok(()),
    }
}

fn picture(width: u32) -> Vec<u8> {
    let mut file = Cursor::new(Vec::new());
    image::RgbImage::new(width, HEIGHT)
        .write_to(&mut file, image::ImageFormat::Png)
        .expect("it goes to memory");
    file.into_inner()
}
