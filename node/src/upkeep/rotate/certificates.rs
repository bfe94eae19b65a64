//! The renewal of the machines' certificates, and the replacement of their CA while both CAs are trusted.

use std::collections::BTreeSet;
use std::path::Path;

use futures_util::future::LocalBoxFuture;
use holdfast::Client;
use holdfast_proto::v1::{CertificateStatus, NodeDetails};
use node_cli::operator::Failure;
use node_env::Ambient as _;
use node_env::real::RealAmbient;
use node_tls::CertificateFacts;
use serde::{Deserialize, Serialize};

use super::progress::Progress;
use super::{IS_AHEAD, Rotation};
use crate::authority::{Authority, is_private};
use crate::cluster_folder::{ClusterFolder, PRIVATE};

const CA: &str = "ca.pem";
const UNKNOWN_CA: &str = "it uses a CA that this directory lacks: is the directory an outdated copy?";
/// The phase in which the new CA signs.
const SWITCH: usize = 1;
/// Enough for any delivery by hand, and little of a certificate's 825 days.
const NEW_FOR_S: u64 = 30 * 86_400;

#[derive(Serialize, Deserialize)]
pub(super) struct NewCertificates {
    old_ca_pem: String,
    /// With its certificate. `None`: the CA stays.
    new_ca: Option<(Authority, String)>,
    /// The names of the old and the new CA.
    issuers: Vec<String>,
    /// A standalone node's CA has no key any more.
    can_renew: bool,
    had_expired: bool,
    /// The machines that presented a certificate from the private CA when they last reported.
    #[serde(default)]
    private_hosts: BTreeSet<String>,
}

/// Loads the unfinished rotation, or begins one. A new CA takes the place of an unfinished renewal.
pub(super) fn resume(
    folder: &ClusterFolder,
    wants_new_ca: bool,
) -> Result<Progress<NewCertificates>, String> {
    if !folder.path.join(PRIVATE).is_dir() && !folder.machines()?.is_empty() {
        return Err(format!(
            "this directory lacks {PRIVATE}/, which has the CA's key: put it back. If it is lost, create it empty, and use --new-ca"
        ));
    }
    let had_expired = match Progress::<NewCertificates>::load(folder)? {
        Some(mut progress) if progress.rotation.new_ca.is_some() || !wants_new_ca => {
            let has_issued = progress.rotation.new_ca.is_none() || progress.phase >= SWITCH;
            if has_issued && has_aged(folder)? {
                progress.repeat();
            } else if !progress.rotation.had_expired && has_expired(folder)? {
                progress.rotation.had_expired = true;
                progress.repeat();
            }
            return Ok(progress);
        }
        renewal => renewal.is_some_and(|it| it.rotation.had_expired) || has_expired(folder)?,
    };
    let old = CertificateFacts::read(&folder.path.join(CA))?;
    let can_renew = folder.has_authority();
    if !can_renew && !wants_new_ca {
        return Err(
            "a standalone node's CA cannot sign again, because its key was not kept: add --new-ca".to_owned()
        );
    }
    let new_ca = wants_new_ca.then(Authority::new).transpose()?;
    let issuers =
        old.into_iter().map(|ca| ca.issuer).chain(new_ca.iter().map(|(ca, _)| ca.name.clone())).collect();
    Ok(Progress::new(NewCertificates {
        old_ca_pem: folder.read(CA)?,
        new_ca,
        issuers,
        can_renew,
        had_expired,
        private_hosts: BTreeSet::new(),
    }))
}

fn has_expired(folder: &ClusterFolder) -> Result<bool, String> {
    let sources = folder.sources()?;
    let mut chains =
        sources.iter().filter_map(|source| CertificateFacts::read(&source.join("cert.pem")).ok());
    Ok(chains.any(|chain| chain[0].expires_unix_s <= RealAmbient.unix_ms() / 1000))
}

/// Whether a certificate is too old to pass for renewed, as in a rotation that was forgotten.
fn has_aged(folder: &ClusterFolder) -> Result<bool, String> {
    let issued_unix_s_min = (RealAmbient.unix_ms() / 1000).saturating_sub(NEW_FOR_S);
    let sources = folder.sources()?;
    let files = sources.iter().flat_map(|source| ["cert.pem", "etcd-cert.pem"].map(|name| source.join(name)));
    let mut chains = files.filter_map(|file| CertificateFacts::read(&file).ok());
    Ok(chains.any(|chain| is_private(&chain[0].issuer) && chain[0].issued_unix_s < issued_unix_s_min))
}

impl NewCertificates {
    fn is_ahead(&self, phase: usize, node: &NodeDetails) -> bool {
        let Some((new_ca, _)) = &self.new_ca else { return false };
        let is_new = |it: &&CertificateStatus| it.issuer == new_ca.name;
        let used = node.machine.iter().flat_map(|machine| &machine.certificates).chain(private_of(node));
        let (authorities, own): (Vec<_>, Vec<_>) = used.partition(|it| it.kind == "ca");
        let switches_early = self.had_expired && !self.can_renew;
        let has_switched = own.iter().any(is_new) && !switches_early;
        let has_withdrawn = !authorities.is_empty() && authorities.iter().all(is_new);
        phase < SWITCH && has_switched || phase <= SWITCH && has_withdrawn
    }
}

impl Rotation for NewCertificates {
    const NAME: &str = "certificates";
    const WITHDRAWING: &str = "certificates --new-ca";

    fn phases(&self) -> &'static [&'static str] {
        match self.new_ca {
            None => &["the machines use renewed certificates"],
            Some(_) => &[
                "both CAs are trusted",
                "the machines use certificates from the new CA",
                "the old CA is no longer trusted",
            ],
        }
    }

    fn misfit(&self, phase: usize, node: &NodeDetails) -> Option<&'static str> {
        if self.is_ahead(phase, node) {
            return Some(IS_AHEAD);
        }
        let mut used = node.machine.iter().flat_map(|machine| &machine.certificates).chain(private_of(node));
        used.any(|it| !self.issuers.contains(&it.issuer)).then_some(UNKNOWN_CA)
    }

    fn check_known(node: &NodeDetails, source: &Path) -> Result<(), String> {
        let used = node.machine.iter().flat_map(|machine| &machine.certificates).chain(private_of(node));
        let private = Vec::from_iter(used.filter(|it| is_private(&it.issuer)));
        if private.is_empty() {
            return Ok(());
        }
        let known = CertificateFacts::read(&source.join(CA))?;
        let are_known = private.iter().all(|it| known.iter().any(|ca| ca.issuer == it.issuer));
        if are_known { Ok(()) } else { Err(UNKNOWN_CA.to_owned()) }
    }

    fn write(&self, phase: usize, folder: &ClusterFolder) -> Result<(), String> {
        let Some((new_ca, new_pem)) = &self.new_ca else { return folder.reissue_all(&folder.authority()?) };
        let old_pem = if phase > SWITCH { "" } else { &self.old_ca_pem };
        folder.write_everywhere(CA, &[new_pem, old_pem].concat())?;
        match phase {
            // Clients are locked out, and no machine can restart, until the certificates are valid again.
            0 if self.had_expired && self.can_renew => match folder.authority() {
                Ok(old_ca) => folder.reissue_all(&old_ca),
                // The old CA's key is lost, so they stay expired until the next phase.
                Err(_) => Ok(()),
            },
            0 if self.had_expired => folder.reissue_all(new_ca),
            SWITCH if self.can_renew => {
                folder.set_authority(new_ca).and_then(|()| folder.reissue_all(new_ca))
            }
            SWITCH => folder.reissue_all(new_ca),
            phase if phase > SWITCH && has_aged(folder)? => folder.reissue_all(new_ca),
            _ => Ok(()),
        }
    }

    /// A machine's `cert.pem` may have been replaced by a public certificate, which must stay.
    fn files(&self, host: &str) -> Vec<&'static str> {
        let mut files = vec![CA, "etcd-cert.pem", "etcd-key.pem"];
        if self.private_hosts.contains(host) {
            files.extend(["cert.pem", "key.pem"]);
        }
        files
    }

    fn on_report(&mut self, host: &str, node: &NodeDetails) {
        if private_of(node).is_some() {
            self.private_hosts.insert(host.to_owned());
        } else {
            self.private_hosts.remove(host);
        }
    }

    /// A dead machine must not keep the others' certificates expired.
    fn needs_every_machine(&self) -> bool {
        self.new_ca.is_some()
    }

    fn lag(&self, node: &NodeDetails, source: &Path) -> Result<(), String> {
        let ids_in = |name| {
            Ok::<_, String>(Vec::from_iter(
                CertificateFacts::read(&source.join(name))?.into_iter().map(|it| it.id),
            ))
        };
        if let Some(presented) = private_of(node)
            && presented.id != ids_in("cert.pem")?[0]
        {
            return Err("it does not present the new cert.pem".to_owned());
        }
        let Some(machine) = node.machine.as_ref().filter(|machine| !machine.etcd_members.is_empty()) else {
            return Ok(());
        };
        if !machine.certificates.iter().map(|it| &it.id).eq(&[ids_in("etcd-cert.pem")?, ids_in(CA)?].concat())
        {
            return Err(format!("it does not use the new etcd-cert.pem and {CA}"));
        }
        match machine.etcd_members.iter().find(|member| !member.healthy || member.leaving) {
            Some(member) => Err(format!("etcd at {} is down or being retired", member.url)),
            None => Ok(()),
        }
    }

    fn losses<'a>(&'a self, phase: usize, _: &'a Client) -> LocalBoxFuture<'a, Result<Vec<String>, Failure>> {
        let loss = "clients, proxies, mirrors and an etcd of your own that trust only the old CA: give them this directory's ca.pem, which has both";
        Box::pin(async move { Ok(Vec::from_iter((phase == SWITCH).then(|| loss.to_owned()))) })
    }

    fn advice(&self) -> &'static str {
        match self.new_ca {
            None => "The old certificates stay valid until they expire: --new-ca withdraws them.",
            Some(_) => {
                "Clients, and an etcd that Holdfast does not run, trust the old CA until you give them ca.pem once more."
            }
        }
    }
}

/// The client port's certificate, unless another CA has issued it.
fn private_of(node: &NodeDetails) -> Option<&CertificateStatus> {
    node.certificates.first().filter(|certificate| is_private(&certificate.issuer))
}
