//! A store's answer to a request that it has not carried out, and what that means for the mirror.

use bytes::Bytes;
use http::Response;
use serde::Deserialize;

use super::http::header;
use crate::error::{Error, Kind};

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(super) struct Refusal {
    #[serde(skip)]
    pub(super) status: u16,
    /// It has no body.
    #[serde(skip)]
    is_bare: bool,
    /// Empty after a HEAD.
    pub(super) code: String,
    pub(super) message: String,
    /// The bucket's, if the store names it.
    pub(super) region: String,
    /// The version id of the delete marker that a HEAD has met.
    #[serde(skip)]
    pub(super) marker: Option<String>,
}

impl Refusal {
    pub(super) fn of(answer: &Response<Bytes>) -> Self {
        // MinIO's admin API answers in JSON.
        let json = serde_json::from_slice(answer.body());
        let mut refusal: Self =
            json.or_else(|_| quick_xml::de::from_reader(&**answer.body())).unwrap_or_default();
        refusal.is_bare = answer.body().is_empty();
        refusal.status = answer.status().as_u16();
        let is_marker = header(answer, "x-amz-delete-marker") == "true";
        refusal.marker = is_marker.then(|| header(answer, "x-amz-version-id").to_owned());
        let region = header(answer, "x-amz-bucket-region");
        if !region.is_empty() {
            region.clone_into(&mut refusal.region);
        }
        refusal
    }

    pub(super) fn kind(&self) -> Kind {
        match (self.status, &*self.code) {
            _ if self.is_proxy_404() => Kind::Unavailable,
            (404 | 412 | 416, _) => Kind::Changed,
            (_, "InvalidObjectState") => Kind::Invalid,
            (401 | 403, _) => Kind::Denied,
            // A completion reports its failure with 200.
            (200 | 408 | 429 | 500 | 502.., _)
            | (_, "BadDigest" | "InvalidDigest" | "RequestTimeout" | "ConditionalRequestConflict") => {
                Kind::Unavailable
            }
            _ => Kind::Invalid,
        }
    }

    /// Whether a GET of a setting, a lock or tags has found none, or a store without that feature. Google's answers
    /// `InvalidArgument` to every subresource that it lacks.
    pub(super) fn means_unset(&self) -> bool {
        match (self.status, &*self.code) {
            _ if self.is_proxy_404() => false,
            (_, "NoSuchBucket" | "NoSuchKey" | "NoSuchVersion") => false,
            (404 | 405 | 501, _) => true,
            (400, "NotImplemented" | "InvalidArgument") => true,
            (400, "NoSuchObjectLockConfiguration" | "ServerSideEncryptionConfigurationNotFoundError") => true,
            _ => false,
        }
    }

    /// The same, for a setting that a migration would lose unnoticed. A body without a code is a proxy's, and Garage sends none.
    /// With `is_supported`, the store has the setting and names its absence: AWS answers 405 when another account asks for a policy.
    pub(super) fn proves_unset(&self, is_supported: bool) -> bool {
        let has_code = !self.code.is_empty();
        self.means_unset()
            && if is_supported { has_code && self.status != 405 } else { has_code || self.is_bare }
    }

    /// Whether the store may lack a feature that a header of the request has asked for.
    pub(super) fn may_lack_feature(&self) -> bool {
        self.status == 501
            || self.status == 400 && ["", "NotImplemented", "InvalidArgument"].contains(&&*self.code)
    }

    /// Whether the store has said that the bucket does not exist.
    pub(super) fn lacks_bucket(&self) -> bool {
        self.code == "NoSuchBucket"
    }

    /// Whether it is a 404 with a page in place of S3's error, as from a proxy that has lost its route. It proves no absence.
    pub(super) fn is_proxy_404(&self) -> bool {
        self.status == 404 && self.code.is_empty() && !self.is_bare
    }

    /// The error for a setting that stays unread. A proxy may block its path for good, so a retry would not help.
    pub(super) fn of_setting(self) -> Error {
        let kind = if self.is_proxy_404() { Kind::Invalid } else { self.kind() };
        Error { kind, ..self.into() }
    }

    /// MinIO answers so for a corrupt object, and asks for a minute's pause as if it were busy.
    pub(super) fn is_unreadable(&self) -> bool {
        self.code == "SlowDownRead"
    }
}

impl From<Refusal> for Error {
    fn from(refusal: Refusal) -> Self {
        let Refusal { status, code, message, region, .. } = &refusal;
        let hint = match (status, &**code) {
            (_, "InvalidObjectState") => ". It is archived: restore it at the source".to_owned(),
            (_, "SlowDownRead") => ". The object may be corrupt".to_owned(),
            _ if refusal.is_proxy_404() => ". The answer is not S3's, and may be a proxy's".to_owned(),
            (301 | 307, _) => {
                format!(". Give the url and the region of the bucket's own endpoint {region:.63}")
            }
            _ => String::new(),
        };
        let text = format!("HTTP {status} {code:.100} {message:.500}");
        refusal.kind().because(format!("{}{}", text.trim_end(), hint.trim_end()))
    }
}
