//! The rotation of `secrets.toml`: nodes accept the new secrets, then use them, then forget the old ones.

use std::path::Path;

use futures_util::future::LocalBoxFuture;
use holdfast::Client;
use holdfast_core::record::BODY_BYTES_MAX;
use holdfast_proto::v1::{NodeDetails, SecretsStatus, StatusResponse};
use node_cli::operator::{Failure, dependents};
use serde::{Deserialize, Serialize};

use super::Rotation;
use super::progress::Progress;
use crate::cluster_folder::{ClusterFolder, OLD_KEYS};
use crate::config::Secrets;
use crate::secrets_file::{SECRETS, SecretsFile};

/// Several times what the settings keep of the former data key.
const FORMER_KEY_BYTES_MAX: u64 = 1024;
const PHASES: [&str; 3] = [
    "the nodes also accept the new secrets",
    "the nodes use the new secrets",
    "the nodes forget the old secrets",
];

#[derive(Serialize, Deserialize)]
pub(super) struct NewSecrets {
    old: SecretsFile,
    new: SecretsFile,
}

/// Loads the unfinished rotation, or draws new secrets.
pub(super) fn resume(
    folder: &ClusterFolder,
    other_site: Option<&Path>,
) -> Result<Progress<NewSecrets>, String> {
    if let Some(progress) = Progress::load(folder)? {
        return Ok(progress);
    }
    let old = SecretsFile::parse(&folder.read(SECRETS)?)?;
    if old.data_keys.len() > 1 || old.peer_secrets.len() > 1 {
        return Err(format!("{SECRETS} lists two keys, from a rotation by hand: finish that first"));
    }
    let mut new = SecretsFile::random();
    if let Some(other_site) = other_site {
        new.data_keys = rotated_at(&ClusterFolder::find(Some(other_site))?, &old)?.data_keys;
    }
    Ok(Progress::new(NewSecrets { old, new }))
}

/// The secrets to which another site is rotating, or has rotated, from the data key of `own`.
fn rotated_at(site: &ClusterFolder, own: &SecretsFile) -> Result<SecretsFile, String> {
    let unfinished = Progress::<NewSecrets>::load(site)?;
    if let Some(progress) = unfinished.filter(|it| it.rotation.old.data_keys == own.data_keys) {
        return Ok(progress.rotation.new);
    }
    let theirs = SecretsFile::parse(&site.read(SECRETS)?)?;
    // Otherwise that site may be the one that is behind, and its key may have leaked.
    let has_replaced_own = site.path.join(archived(own)).exists() && theirs.data_keys != own.data_keys;
    if has_replaced_own && theirs.data_keys.len() == 1 {
        return Ok(theirs);
    }
    Err("--data-key-of needs an unfinished rotation from this site's data key, or finished ones that have replaced it".to_owned())
}

/// Where a cluster's directory keeps secrets that it has replaced.
fn archived(secrets: &SecretsFile) -> String {
    format!("{OLD_KEYS}/secrets-{}.toml", ids(secrets).data_keys.concat())
}

impl NewSecrets {
    fn in_phase(&self, phase: usize) -> SecretsFile {
        match phase {
            0 => self.old.followed_by(&self.new),
            1 => self.new.followed_by(&self.old),
            _ => self.new.clone(),
        }
    }

    fn old_data_key_id(&self) -> String {
        ids(&self.old).data_keys.concat()
    }
}

impl Rotation for NewSecrets {
    const NAME: &str = "secrets";

    fn phases(&self) -> &'static [&'static str] {
        &PHASES
    }

    fn misfit(&self, phase: usize, node: &NodeDetails) -> Option<&'static str> {
        let mut known = (0..=phase).map(|phase| self.in_phase(phase)).chain([self.old.clone()]);
        let fits = node.secrets.as_ref().is_some_and(|theirs| known.any(|file| ids(&file).id == theirs.id));
        (!fits).then_some("its secrets are not those of this directory. Unless the directory is an outdated copy, copy its secrets.toml to that machine")
    }

    /// Earlier releases let the settings grow too large for a rotation.
    fn check_cluster(status: &StatusResponse) -> Result<(), String> {
        if status.settings_bytes + FORMER_KEY_BYTES_MAX > BODY_BYTES_MAX as u64 {
            return Err(
                "the settings would exceed their 1 MiB under a new data key: remove unused access keys first"
                    .to_owned(),
            );
        }
        Ok(())
    }

    fn check_known(node: &NodeDetails, source: &Path) -> Result<(), String> {
        let Some(used) = &node.secrets else { return Ok(()) };
        let file = source.join(SECRETS);
        let known = Secrets::read(&file).map_err(|error| error.to_string())?.ids().data_keys;
        if used.data_keys.iter().all(|id| known.contains(id)) {
            return Ok(());
        }
        Err(format!(
            "it has a data key that {} lacks. Unless the directory is an outdated copy, update that file",
            file.display()
        ))
    }

    fn write(&self, phase: usize, folder: &ClusterFolder) -> Result<(), String> {
        folder.write(&archived(&self.old), &self.old.text())?;
        if phase > 0 {
            folder.write("admin.key", &(self.new.admin_keys.concat() + "\n"))?;
        }
        folder.write_everywhere(SECRETS, &self.in_phase(phase).text())
    }

    fn files(&self, _: &str) -> Vec<&'static str> {
        vec![SECRETS]
    }

    fn lag(&self, node: &NodeDetails, source: &Path) -> Result<(), String> {
        let wanted = Secrets::read(&source.join(SECRETS)).map_err(|error| error.to_string())?.ids();
        match node.secrets.clone().unwrap_or_default() {
            theirs if !theirs.obstacle.is_empty() => Err(theirs.obstacle),
            theirs if theirs.id != wanted.id => Err(format!("it has not read the new {SECRETS}")),
            theirs if !theirs.settled => Err("it is still switching to the new secrets".to_owned()),
            _ => Ok(()),
        }
    }

    fn losses<'a>(
        &'a self,
        phase: usize,
        client: &'a Client,
    ) -> LocalBoxFuture<'a, Result<Vec<String>, Failure>> {
        Box::pin(async move {
            if phase + 1 < PHASES.len() {
                return Ok(Vec::new());
            }
            let mut lines = vec![
                "the old root admin keys, and URLs signed with them: admin.key has the new one".to_owned(),
            ];
            lines.extend(dependents(client, &self.old_data_key_id()).await?);
            lines.push("credentials at a second site, unless it is rotated with --data-key-of".to_owned());
            Ok(lines)
        })
    }

    fn advice(&self) -> &'static str {
        "Earlier backups need the old secrets, which are in key_rotation/. After a leak, review `holdfast key list` and the share \
         links: the old admin keys worked until now."
    }
}

fn ids(file: &SecretsFile) -> SecretsStatus {
    Secrets::parse(&file.text()).map(|secrets| secrets.ids()).unwrap_or_default()
}
