//! Encrypted files against plain bytes, and a folder's key in every state that a power loss can leave.

use std::sync::Arc;

use node_env::real::RealAmbient;
use node_env::{Disk, checked_file};
use sim_disk::disk::{DiskFault, FileKind, SimDisk, Strike};
use sim_disk::random::Random;

use crate::{KEY_FILES, OperatorKeys, UnlockError, unlock};

fn open(disk: &SimDisk, digits: &str) -> Result<Arc<dyn Disk>, UnlockError> {
    let text = String::from_iter(digits.chars().map(|digit| digit.to_string().repeat(64) + "\r\n"));
    unlock(disk.attach(), OperatorKeys::parse(&text).ok().as_ref(), &RealAmbient)
}

fn with_text() -> SimDisk {
    let disk = SimDisk::new("disk", Random::new(1, "disk"), ());
    checked_file::write(&*open(&disk, "a").unwrap(), "text", "hush").unwrap();
    disk
}

fn text(disk: &SimDisk, digits: &str) -> Option<String> {
    checked_file::read(&*open(disk, digits).ok()?, "text", 100).unwrap()
}

#[test]
fn a_file_holds_what_a_plain_one_would_also_after_a_power_loss() {
    for seed in 0..300 {
        let (disk, mut random) =
            (SimDisk::new("disk", Random::new(seed, "disk"), ()), Random::new(seed, "steps"));
        let file = || {
            open(&disk, "a").and_then(|folder| Ok((folder.open("f", true)?, folder.sync_dir("")?).0)).unwrap()
        };
        // Its contents at the last sync, and after each step since.
        let mut states = vec![Vec::new()];
        for _ in 0..40 {
            let mut plain = states[states.len() - 1].clone();
            let mut draw = || random.pick(&[0, 0, 496, 4080]) + random.pick(&[0, 1, 7, 15, 16, 17, 32]);
            let (at, bytes) = (draw(), draw().max(1));
            match random.below(8) {
                0 => (file().sync_data().unwrap(), states.clear()).0,
                1 => (file().set_len(at as u64).unwrap(), plain.resize(at, 0)).0,
                2 => {
                    disk.power_loss();
                    plain = file().read(0, file().len().unwrap() as usize).unwrap();
                    assert!(states.iter().any(|state| state.len() <= plain.len()), "{seed}");
                    let was_written = |(at, byte): (usize, &u8)| {
                        states.iter().any(|state| state.get(at).unwrap_or(&0) == byte)
                    };
                    assert!(plain.iter().enumerate().all(was_written), "{seed}");
                    states.clear();
                }
                kind => {
                    let (at, byte) = (if kind < 5 { plain.len() } else { at }, random.below(8) as u8);
                    plain.resize(plain.len().max(at + bytes), 0);
                    plain[at..at + bytes].fill(byte);
                    file().write_at(at as u64, &plain[at..at + bytes]).unwrap();
                }
            }
            assert_eq!(file().len().unwrap(), plain.len() as u64, "{seed}");
            assert!(file().read(0, plain.len()).unwrap() == plain, "{seed}");
            assert!(file().read(at as u64, bytes).ok().as_deref() == plain.get(at..at + bytes), "{seed}");
            states.push(plain);
        }
    }
}

#[test]
fn a_rotation_survives_a_power_loss_at_every_step_and_ends_the_old_key() {
    let disk = with_text();
    disk.record();
    open(&disk, "ba").unwrap();
    for point in disk.recorded() {
        for kept in 0..1 << point.parts() {
            let disk = point.power_loss(|part| kept >> part & 1 == 1);
            assert_eq!(
                ["ba", "b", "a"].map(|keys| text(&disk, keys)),
                [Some("hush".into()), Some("hush".into()), None],
                "{point}"
            );
        }
    }
}

#[test]
fn a_wrong_key_changes_nothing_and_is_told_from_corruption() {
    let disk = with_text();
    let (before, corrupt) = (disk.fingerprint(), |name| disk.edit(name, |bytes| bytes[30] ^= 1));
    assert!(["", "b"].iter().all(|keys| matches!(open(&disk, keys), Err(UnlockError::Refused(_)))));
    assert_eq!(disk.fingerprint(), before);
    for name in KEY_FILES {
        corrupt(name);
        assert_eq!(text(&disk, "a").unwrap(), "hush");
    }
    KEY_FILES.into_iter().for_each(corrupt);
    assert!(matches!(open(&disk, "a"), Err(UnlockError::Io(_))));
}

/// The store rewrites its log after a failed sync, and then trusts it.
#[test]
fn a_rewrite_after_a_failed_sync_restores_the_length_too() {
    for bytes in [100, 112, 4096] {
        let disk = SimDisk::new("disk", Random::new(1, "disk"), ());
        let file = || open(&disk, "a").unwrap().open("f", true).unwrap();
        let contents = vec![7; bytes];
        file().write_at(0, &contents).unwrap();
        open(&disk, "a").unwrap().sync_dir("").unwrap();
        let failing = file();
        disk.set_fault(DiskFault::SyncError, Some(Strike::always(FileKind::Any)));
        failing.sync_data().unwrap_err();
        disk.heal();

        file().write_at(0, &contents).unwrap();
        file().sync_data().unwrap();
        disk.power_loss();
        assert_eq!(file().read(0, file().len().unwrap() as usize).unwrap(), contents);
    }
}
