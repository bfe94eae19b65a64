//! The caller of a request.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use holdfast_core::access::{Authority, Caller, Claims, Delegation, StaffRole};
use holdfast_core::admission::Account;
use holdfast_core::attribute::{Attribute, take_attributes};
use holdfast_core::headers::AS_MIRROR;
use holdfast_core::ids::{ObjectName, UploadId};
use holdfast_core::image::ImageOptions;
use holdfast_core::mirror::Epoch;
use holdfast_core::record::Object;
use node_settings::jwt::claims_bytes;

use crate::AUDIT;
use crate::admission::Transit;
use crate::delegations::check::InUse;
use crate::delegations::uploads;
use crate::deputy::Deputy;

/// The longest e-mail address. A longer name of a person is left out of the audit log.
const PERSON_BYTES_MAX: usize = 254;

/// Who makes a request, and from where. Only `ObjectApi::admit` makes one that is not anonymous.
#[derive(Clone, Debug, Default)]
pub struct Principal {
    pub(crate) identity: Option<Arc<Identity>>,
    pub(crate) address: Option<IpAddr>,
    pub(crate) origin: Option<Arc<str>>,
    /// The browser says that the page is of the origin that it calls.
    pub(crate) is_same_origin: bool,
    /// A proxy says that it has forwarded the request from a public address.
    is_forwarded_from_afar: bool,
    pub(crate) transit: Transit,
    /// See `ObjectApi::allow_attributes`.
    pub(crate) has_attributes: bool,
    is_mirror: bool,
    mirror_epoch: Option<Epoch>,
    /// What its reads are for. Only `Picture` sets any, and it never hands out the source.
    pub(crate) image: ImageOptions,
    /// A website has chosen the keys that it reads.
    pub(crate) visits_site: bool,
    standing: Standing,
    /// It is a key that acts as an administrator.
    pub(crate) deputy: Option<Deputy>,
}

/// What an AWS signature says of a caller.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
enum Standing {
    #[default]
    Plain,
    /// It is in the request's headers: the caller has the key's secret, or is refused before its body is read.
    Signed,
    /// It is in a URL or a form, which anybody may hold.
    Presigned,
}

/// What a verified token stands for.
#[derive(Clone, Debug)]
pub struct Identity {
    pub(crate) caller: Caller,
    /// Names it in the log. The same for all tokens of one user.
    pub(crate) label: String,
    /// The name of its key, or the address of a user with a role, for the audit log.
    pub(crate) key_name: Option<String>,
    /// A hash of the label.
    pub id: u128,
    /// The credential that vouches for it.
    pub(crate) authority: Authority,
    /// The owner of the objects that it puts. A signed URL has its signer's, if it needs one.
    pub(crate) owner: Option<String>,
    /// When its token expires.
    pub expires_unix_ms: u64,
    /// It has temporary credentials.
    pub is_session: bool,
    /// Changes with the imported secret of its key.
    pub secret_id: Option<String>,
    /// The share link or grant that it uses.
    pub(crate) stored: Option<Arc<InUse>>,
    /// Its URL names a key that the link's file had before a rename.
    pub(crate) names_former_key: bool,
    /// The id of the grant that its token names. That gives it nothing until `stored` is set.
    pub(crate) through: Option<String>,
    /// Every node gives its uploads the tag of its grant.
    pub(crate) tags_uploads: bool,
}

impl Identity {
    pub(crate) fn new(caller: Caller, label: String, authority: Authority, owner: Option<String>) -> Self {
        Self {
            caller,
            id: hash128(&[label.as_bytes()]),
            label,
            key_name: None,
            authority,
            owner,
            expires_unix_ms: u64::MAX,
            is_session: false,
            secret_id: None,
            stored: None,
            names_former_key: false,
            through: None,
            tags_uploads: false,
        }
    }

    pub(crate) fn of_user(issuer: String, claims: Claims, authority: Authority) -> Self {
        let name = format!("{issuer}:{}", claims["sub"][0]);
        Self::new(
            Caller::User { issuer, claims, grant: None },
            format!("user {name}"),
            authority,
            Some(format!("user:{name}")),
        )
    }

    /// A user whom an issuer's role makes an administrator or a monitor.
    pub(crate) fn of_staff(issuer: &str, claims: Claims, role: StaffRole, authority: Authority) -> Self {
        let mut names =
            ["email", "preferred_username", "name"].iter().filter_map(|claim| claims.get(*claim)?.first());
        let key_name = names.find(|name| name.len() <= PERSON_BYTES_MAX).cloned();
        Self { caller: role.caller(), key_name, ..Self::of_user(issuer.to_owned(), claims, authority) }
    }

    /// About the memory that it takes.
    pub(crate) fn bytes(&self) -> usize {
        let rights = match &self.caller {
            Caller::User { claims, .. } => claims_bytes(claims),
            Caller::Link(link) => {
                size_of::<Delegation>()
                    + link.delegation.path.as_str().len()
                    + 16 * link.delegation.rules.as_ref().map_or(0, Vec::len)
            }
            Caller::Key(rights) => rights.bytes(),
            Caller::Anonymous | Caller::Monitor | Caller::Backup | Caller::Admin => 0,
        };
        size_of::<Self>() + 256 + 2 * self.label.len() + rights
    }
}

impl Principal {
    /// A caller without credentials, at this address, from a page of this origin.
    pub fn anonymous(address: Option<IpAddr>, origin: Option<&str>) -> Self {
        Self { address, origin: origin.map(Arc::from), ..Self::default() }
    }

    /// The same, for a request that has `Sec-Fetch-Site: same-origin` or not.
    pub fn same_origin(self, is_same_origin: bool) -> Self {
        Self { is_same_origin, ..self }
    }

    /// The same, for a request that proxies say came through these addresses. That can only take rights away, so any is believed.
    pub fn forwarded(self, mut hops: impl Iterator<Item = Option<IpAddr>>) -> Self {
        Self { is_forwarded_from_afar: !hops.all(|hop| hop.is_some_and(is_private)), ..self }
    }

    /// Whether it calls from loopback or a private network.
    pub(crate) fn is_near(&self) -> bool {
        self.address.is_some_and(is_private) && !self.is_forwarded_from_afar
    }

    /// The same, for a request that may wait for its shares.
    pub fn in_transit(self, transit: Transit) -> Self {
        Self { transit, ..self }
    }

    /// The same, with a credential that expires after `time`.
    pub fn expiring_in(mut self, time: Duration) -> Self {
        self.expire_in(time);
        self
    }

    pub(crate) fn expire_in(&mut self, time: Duration) {
        // No wait is that long, and `Instant` has a limit.
        if time < Duration::from_secs(86_400) {
            self.transit.expires_at = Some(tokio::time::Instant::now() + time);
        }
    }

    /// The same, for a request with an AWS signature. `is_presigned`: that is in its URL or form.
    pub fn signed(self, is_presigned: bool) -> Self {
        Self { standing: if is_presigned { Standing::Presigned } else { Standing::Signed }, ..self }
    }

    /// Where it calls from, behind any trusted proxies.
    pub fn address(&self) -> Option<IpAddr> {
        self.address
    }

    /// Whether it sent a valid token. Shared caches must not keep what it is told.
    pub fn is_authenticated(&self) -> bool {
        self.identity.is_some()
    }

    /// How long a browser may reuse what it has read by URL: until that expires. `None`: it has a token of its own.
    pub fn cacheable_s(&self, now_unix_ms: u64) -> Option<u64> {
        let identity = self.identity.as_ref()?;
        match &identity.caller {
            // It may be revoked at any time.
            _ if identity.stored.as_ref().is_some_and(|it| !it.delegation.is_grant()) => Some(0),
            Caller::Link(_) => Some(identity.expires_unix_ms.saturating_sub(now_unix_ms) / 1000),
            _ => None,
        }
    }

    /// Until when the URLs that it signs can last. A user's outlive its token.
    pub fn key_expires_unix_ms(&self) -> u64 {
        self.identity
            .as_ref()
            .filter(|it| it.authority.key_id().is_some())
            .map_or(u64::MAX, |it| it.expires_unix_ms)
    }

    /// Whether it is a user or a key. Anybody may hold a signed URL.
    pub(crate) fn is_signed_in(&self) -> bool {
        !matches!(self.caller(), Caller::Anonymous | Caller::Link(_))
    }

    /// Takes the attributes out of the headers of a put, if it may set them. Otherwise they stay, and are refused.
    pub fn take_attributes(&self, headers: &mut BTreeMap<String, String>) -> BTreeMap<String, String> {
        if self.has_attributes { take_attributes(headers) } else { BTreeMap::new() }
    }

    pub fn identity(&self) -> Option<&Identity> {
        self.identity.as_deref()
    }

    pub fn origin(&self) -> Option<&str> {
        self.origin.as_deref()
    }

    pub fn has_attributes(&self) -> bool {
        self.has_attributes
    }

    /// Takes the value of the attributes header. It counts only for a caller who was allowed attributes.
    pub fn declare_mirror(&mut self, header: &str) {
        self.mirror_epoch = Epoch::from_header(header).filter(|_| self.has_attributes);
        self.is_mirror = self.mirror_epoch.is_some() || header == AS_MIRROR && self.has_attributes;
    }

    /// A promotion, and a mirror before version 0.4.0, send none.
    pub fn mirror_epoch(&self) -> Option<Epoch> {
        self.mirror_epoch
    }

    /// A mirror reaches the rows of grants and links, and writes only to standby buckets.
    pub fn is_mirror(&self) -> bool {
        self.is_mirror
    }

    pub fn caller(&self) -> &Caller {
        self.identity.as_ref().map_or(&Caller::Anonymous, |identity| &identity.caller)
    }

    /// The prefix of its folder link.
    pub fn folder(&self) -> Option<&str> {
        self.folder_link().map(|link| link.path.as_str())
    }

    /// The picture variant that its folder link is limited to. The relative URLs below such a link cannot repeat it.
    pub fn folder_image(&self) -> ImageOptions {
        self.folder_link().map(|link| link.pin.view.image).unwrap_or_default()
    }

    /// The object that the name in its URL stands for. A share link follows its file when the folder is renamed.
    pub fn present_name(&self, in_url: ObjectName) -> ObjectName {
        let moved = self.identity().filter(|it| it.names_former_key).and_then(|it| it.stored.as_ref());
        moved
            .and_then(|it| ObjectName::new(&it.delegation.bucket, it.delegation.path.as_str()).ok())
            .unwrap_or(in_url)
    }

    fn folder_link(&self) -> Option<&Delegation> {
        let Caller::Link(link) = self.caller() else { return None };
        Some(&*link.delegation).filter(|link| link.path.is_folder())
    }

    pub fn owner(&self) -> Option<&str> {
        self.identity.as_ref()?.owner.as_deref()
    }

    /// An object without an owner is nobody's.
    pub fn owns(&self, object: &Object) -> bool {
        self.owner().is_some_and(|owner| Attribute::OWNER.of(&object.headers) == Some(owner))
    }

    /// Names it in events.
    pub fn actor(&self) -> &str {
        self.owner().unwrap_or(self.label())
    }

    pub(crate) fn label(&self) -> &str {
        self.identity.as_ref().map_or("anonymous", |identity| &identity.label)
    }

    /// What its usage is charged to; `None` for an access key. Anybody may hold a signed URL, so that counts by its signer
    /// and the holder's address: an office does not share one account, and no holder uses up the signer's.
    pub fn account(&self) -> Option<u128> {
        match self.caller() {
            Caller::User { .. } if self.standing == Standing::Presigned => Some(self.at_address()),
            Caller::User { .. } => self.identity.as_ref().map(|identity| identity.id),
            Caller::Anonymous | Caller::Link(_) => Some(self.at_address()),
            Caller::Key { .. } | Caller::Monitor | Caller::Backup | Caller::Admin => None,
        }
    }

    /// Its account in the memory budgets.
    pub fn share(&self, is_enforced: bool) -> Account {
        match (self.standing, self.account()) {
            _ if !is_enforced => Account::Trusted(self.address.map_or(0, network_of)),
            (Standing::Presigned, _) => Account::Limited(self.at_address()),
            (_, Some(account)) => Account::Limited(account),
            _ => Account::Trusted(self.identity.as_ref().map_or(0, |identity| identity.id)),
        }
    }

    fn at_address(&self) -> u128 {
        self.identity.as_ref().map_or(0, |identity| identity.id) ^ self.address.map_or(0, network_of)
    }

    /// The id of the grant that its request uses.
    pub fn grant_id(&self) -> Option<&str> {
        self.identity.as_ref()?.through.as_deref()
    }

    /// The stored id of this caller's upload. Other writers of the key may guess `upload`, and still reach another one.
    pub fn own_upload(&self, upload: UploadId) -> UploadId {
        let Some(identity) = &self.identity else { return upload };
        let own = UploadId(hash128(&[&identity.id.to_be_bytes(), &upload.to_bytes()]));
        identity
            .through
            .as_ref()
            .filter(|_| identity.tags_uploads)
            .map_or(own, |grant| uploads::tagged(own, grant))
    }

    pub fn log_action(&self, action: &str, subject: &str) {
        let (caller, address) = (self.label(), self.address.map(tracing::field::display));
        let key_name = self.identity().and_then(|identity| identity.key_name.as_deref());
        tracing::info!(target: AUDIT, caller, address, action, subject, key_name, "admin action");
    }
}

/// An IPv4 address, or the /64 of an IPv6 address, since one customer has all of that.
pub fn network_of(address: IpAddr) -> u128 {
    match address.to_canonical() {
        IpAddr::V4(address) => address.to_bits().into(),
        IpAddr::V6(address) => address.to_bits() >> 64 << 64,
    }
}

/// With 100.64.0.0/10, which Kubernetes and VPNs use.
fn is_private(address: IpAddr) -> bool {
    match address.to_canonical() {
        IpAddr::V4(it) => {
            it.is_loopback()
                || it.is_private()
                || it.is_link_local()
                || matches!(it.octets(), [100, 64..128, ..])
        }
        IpAddr::V6(it) => it.is_loopback() || it.is_unique_local() || it.is_unicast_link_local(),
    }
}

fn hash128(parts: &[&[u8]]) -> u128 {
    u128::from_be_bytes(
        *blake3::derive_key("holdfast principal", &parts.concat()).first_chunk().expect("a hash is longer"),
    )
}
