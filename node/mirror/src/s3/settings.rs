//! Reads the settings of a bucket at an S3 source, and translates those that Holdfast has. It names each of the others.

use std::sync::Arc;

use holdfast_core::access::{Dialect, PublicAccess};
use node_s3_formats::{cors, from_xml, lifecycle, lock, policy, tags, to_xml};
use node_settings::public_config::{PublicEdit, with_quota};
use node_settings::undo_config::UndoEdit;
use quick_xml::events::Event;
use rusty_s3::Method;
use s3s::S3Error;
use s3s::dto::{
    BucketLifecycleConfiguration, CORSConfiguration, LifecycleRule, ObjectLockConfiguration, Tagging,
};

use super::admin;
use super::http::Endpoint;
use crate::error::{Kind, Result};
use crate::store::SourceSettings;

/// As for a document that a client sends.
const ATTRIBUTE_BYTES_MAX: usize = 32 << 10;
/// Subresources without a counterpart that a mirror could set, and what to do about each.
const NOT_COPIED: [(&str, &str); 4] = [
    ("notification", "its event notifications: set them again with `mc event add` or `holdfast hook set`"),
    ("replication", "its replication: a second site is another `holdfast mirror`"),
    ("website", "its website configuration: see `holdfast site`"),
    ("logging", "its access logging: see the node's request log"),
];

/// Subresources that every MinIO has.
const OF_MINIO: [&str; 4] = ["versioning", "object-lock", "lifecycle", "tagging"];

/// Brings one document into the settings, or says why it cannot.
type Translation = Result<(), String>;

pub(super) struct SettingsReader<'a> {
    endpoint: &'a Arc<Endpoint>,
    bucket: &'a str,
    is_like_minio: bool,
    found: SourceSettings,
}

/// An element right below a document's root.
struct Child<'a> {
    name: String,
    /// With its tags.
    xml: &'a str,
}

impl<'a> SettingsReader<'a> {
    pub(super) fn new(endpoint: &'a Arc<Endpoint>, bucket: &'a str, is_like_minio: bool) -> Self {
        Self { endpoint, bucket, is_like_minio, found: SourceSettings::default() }
    }

    /// Errors only if the store does not answer. What it refuses is among the unread.
    pub(super) async fn read(mut self) -> Result<SourceSettings> {
        self.translate("versioning", "its versioning", Self::versioning).await?;
        self.translate("object-lock", "its default retention", Self::lock).await?;
        self.translate("lifecycle", "its lifecycle rules", Self::lifecycle).await?;
        self.translate("cors", "its CORS rules", Self::cors).await?;
        self.translate("tagging", "its tags", Self::tags).await?;
        self.policy().await?;
        if self.is_like_minio {
            self.quota().await?;
        }
        for (name, what) in NOT_COPIED {
            if self.xml(name).await?.is_some() {
                self.found.left_behind.push(what.to_owned());
            }
        }
        if self
            .xml("acl")
            .await?
            .is_some_and(|xml| xml.matches("<Grantee").count() > 1 || xml.contains("/groups/global/"))
        {
            self.found.left_behind.push("its ACL, which has grants beyond its owner's".to_owned());
        }
        self.found.is_encrypted = self.xml("encryption").await?.is_some();
        Ok(self.found)
    }

    async fn translate(
        &mut self,
        name: &'static str,
        what: &str,
        bring: fn(&mut Self, &str) -> Translation,
    ) -> Result<()> {
        if let Some(Err(why)) = self.xml(name).await?.map(|xml| bring(self, &xml)) {
            self.found.left_behind.push(format!("{what}: {why}"));
        }
        Ok(())
    }

    /// `None`: the subresource is unset or unread.
    async fn text(&mut self, name: &'static str) -> Result<Option<String>> {
        let answer = self.endpoint.call(Method::Get, (self.bucket, "")).query(name, "").attempt().await;
        let is_supported = name == "policy" || self.is_like_minio && OF_MINIO.contains(&name);
        let document = answer.and_then(|answer| match answer {
            Ok(answer)
                if is_page(answer.body())
                    || is_supported && self.is_like_minio && answer.body().is_empty() =>
            {
                Err(Kind::Invalid.because("the answer is not S3's, and may be a proxy's"))
            }
            Ok(answer) => Ok(Some(answer.into_body())),
            Err(refusal) if refusal.proves_unset(is_supported) => Ok(None),
            Err(refusal) => Err(refusal.of_setting()),
        });
        let text = self
            .readable(name, document)?
            .flatten()
            .map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
        // Some stores take an unknown subresource for a listing.
        Ok(text.filter(|text| !text.trim().is_empty() && !text.contains("<ListBucketResult")))
    }

    /// The same, for a document that sets nothing if its root is empty.
    async fn xml(&mut self, name: &'static str) -> Result<Option<String>> {
        Ok(self.text(name).await?.filter(|xml| !children(xml).is_ok_and(|all| all.is_empty())))
    }

    fn readable<T>(&mut self, name: &str, read: Result<T>) -> Result<Option<T>> {
        match read {
            Err(error) if error.kind != Kind::Unavailable => {
                self.found.unread.push(format!("its {name} setting cannot be read: {}", error.message));
                Ok(None)
            }
            read => read.map(Some),
        }
    }

    fn versioning(&mut self, xml: &str) -> Translation {
        for child in children(xml)? {
            match (&*child.name, child.text()) {
                ("Status", status @ ("Enabled" | "Suspended")) => {
                    self.edit(|config| UndoEdit::Versioning(status == "Enabled").applied_to(config))?;
                }
                (_, "" | "Disabled" | "false") => {}
                (name, _) => self.found.left_behind.push(format!("the option {name} of its versioning")),
            }
        }
        Ok(())
    }

    fn lock(&mut self, xml: &str) -> Translation {
        let ObjectLockConfiguration { object_lock_enabled, rule } = from_xml(xml).map_err(message)?;
        if object_lock_enabled.is_none_or(|status| status.as_str() != "Enabled") {
            return Ok(());
        }
        self.edit(|config| UndoEdit::Lock(None).applied_to(config))?;
        let default = rule.and_then(|rule| rule.default_retention).map(lock::default_retention).transpose();
        let default = default.map_err(message)?;
        self.edit(|config| UndoEdit::Lock(default).applied_to(config))
    }

    /// Each rule stands alone, and one that is left out only deletes less.
    fn lifecycle(&mut self, xml: &str) -> Translation {
        let mut rules = Vec::new();
        for (number, child) in (1..).zip(children(xml)?.iter().filter(|child| child.name == "Rule")) {
            let id = children(child.xml)?.into_iter().find(|own| own.name == "ID");
            let name = id.map_or_else(
                || format!("lifecycle rule {number}"),
                |id| format!("lifecycle rule {:?}", id.text()),
            );
            match self.lifecycle_rule(&name, child.xml) {
                Ok(rule) => rules.extend(rule),
                Err(why) => self.found.left_behind.push(format!("its {name}: {why}")),
            }
        }
        lifecycle::name_rules(&mut rules);
        let expiry = rules.iter().map(lifecycle::of_s3).collect::<Result<Vec<_>, _>>().map_err(message)?;
        self.edit(|config| UndoEdit::Expiry(expiry.clone()).applied_to(config))?;
        let document = to_xml(&BucketLifecycleConfiguration { rules }).map_err(message)?;
        // The attribute only keeps the rules' spelling.
        drop(self.set_attribute(lifecycle::ATTRIBUTE, document));
        Ok(())
    }

    /// `None`: the rule has only transitions.
    fn lifecycle_rule(&mut self, name: &str, xml: &str) -> Result<Option<LifecycleRule>, String> {
        let document = from_xml::<BucketLifecycleConfiguration>(&format!(
            "<LifecycleConfiguration>{xml}</LifecycleConfiguration>"
        ));
        let rule = document.ok().and_then(|document| document.rules.into_iter().next());
        let mut rule = rule.ok_or("it has an element that is not one of S3's")?;
        let transitions = rule.transitions.take().into_iter().flatten().count()
            + rule.noncurrent_version_transitions.take().into_iter().flatten().count();
        if transitions > 0 {
            self.found.left_behind.push(format!("the transition of its {name}: there is one storage class"));
            let expires = rule.expiration.is_some() || rule.noncurrent_version_expiration.is_some();
            if !expires && rule.abort_incomplete_multipart_upload.is_none() {
                return Ok(None);
            }
        }
        lifecycle::of_s3(&rule).map(|_| Some(rule)).map_err(message)
    }

    fn cors(&mut self, xml: &str) -> Translation {
        let rules = from_xml::<CORSConfiguration>(xml).and_then(|rules| cors::stored(&rules));
        self.set_attribute(cors::ATTRIBUTE, rules.map_err(message)?)
    }

    fn tags(&mut self, xml: &str) -> Translation {
        let lines =
            from_xml::<Tagging>(xml).and_then(|all| tags::encode(&all.tag_set, tags::BUCKET_TAGS_MAX));
        lines.map_err(message)?.map_or(Ok(()), |lines| self.set_attribute(tags::OF_BUCKET, lines))
    }

    /// A policy comes whole or not at all, since any statement may narrow the others.
    async fn policy(&mut self) -> Result<()> {
        let Some(text) = self.text("policy").await? else { return Ok(()) };
        let dialect = if self.is_like_minio { Dialect::Minio } else { Dialect::Aws };
        let brought = match policy::parse(&text, self.bucket, dialect) {
            Ok(access) if access == PublicAccess::default() => Ok(()),
            Ok(_) if self.may_block_policy().await? => {
                Err("a public access block may keep it from working there".to_owned())
            }
            Ok(access) => self.edit(|config| PublicEdit::Policy(access.clone()).applied_to(config)),
            Err(why) => Err(why),
        };
        if let Err(why) = brought {
            self.found.left_behind.push(format!("its policy, so it gives no access here: {why}"));
        }
        Ok(())
    }

    async fn may_block_policy(&mut self) -> Result<bool> {
        if self.is_like_minio {
            return Ok(false);
        }
        let unread = self.found.unread.len();
        let xml = self.xml("publicAccessBlock").await?.unwrap_or_default();
        let restricts = |child: &Child<'_>| {
            child.name == "RestrictPublicBuckets" && child.text().eq_ignore_ascii_case("true")
        };
        Ok(self.found.unread.len() > unread || children(&xml).map_or(true, |all| all.iter().any(restricts)))
    }

    async fn quota(&mut self) -> Result<()> {
        let read = admin::quota(self.endpoint, self.bucket).await;
        let brought = match self.readable("quota", read)?.unwrap_or_default().bytes() {
            Ok(None) => Ok(()),
            Ok(bytes) => self.edit(|config| with_quota(config, bytes)),
            Err(why) => Err(why),
        };
        self.found.left_behind.extend(brought.err().map(|why| format!("its quota: {why}")));
        Ok(())
    }

    fn edit(&mut self, rewrite: impl Fn(&str) -> Result<String, holdfast_core::error::Error>) -> Translation {
        let bucket = &mut self.found.bucket;
        let configured = rewrite(&bucket.config).and_then(|config| bucket.configure(config));
        configured.map(drop).map_err(|error| error.message.into())
    }

    fn set_attribute(&mut self, name: &str, text: String) -> Translation {
        if text.len() > ATTRIBUTE_BYTES_MAX {
            return Err("the document has over 32 KiB".to_owned());
        }
        self.found.bucket.attributes.insert(name.to_owned(), text);
        Ok(())
    }
}

impl<'a> Child<'a> {
    /// All between its tags.
    fn text(&self) -> &'a str {
        let inner = self.xml.split_once('>').and_then(|(_, rest)| rest.rsplit_once('<'));
        inner.map_or("", |(text, _)| text.trim())
    }
}

/// Whether it is a web page or plain text, and so neither XML nor JSON of S3.
fn is_page(body: &[u8]) -> bool {
    let text = String::from_utf8_lossy(&body[..body.len().min(512)]).to_ascii_lowercase();
    let text = text.trim_start_matches('\u{feff}').trim_start();
    let is_markup = text.starts_with('<');
    is_markup && (text.contains("<html") || text.contains("<!doctype"))
        || !(is_markup || text.is_empty() || text.starts_with('{'))
}

fn children(xml: &str) -> Result<Vec<Child<'_>>, String> {
    let invalid = |error| format!("it is not XML: {error}");
    let mut reader = quick_xml::Reader::from_str(xml);
    let mut children = Vec::new();
    let mut is_in_root = false;
    loop {
        let start = reader.buffer_position() as usize;
        let tag = match reader.read_event().map_err(invalid)? {
            Event::Eof => return Ok(children),
            Event::Start(_) | Event::Empty(_) if !is_in_root => {
                is_in_root = true;
                continue;
            }
            Event::Start(tag) => {
                reader.read_to_end(tag.name()).map_err(invalid)?;
                tag
            }
            Event::Empty(tag) => tag,
            _ => continue,
        };
        let name = tag.local_name().as_ref().to_owned();
        children
            .push(Child { name, xml: xml.get(start..reader.buffer_position() as usize).unwrap_or_default() });
    }
}

#[allow(clippy::needless_pass_by_value, reason = "it is an argument of map_err")]
fn message(error: S3Error) -> String {
    error.message().unwrap_or("its XML is not S3's").to_owned()
}
