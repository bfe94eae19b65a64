//! The machines that operators have retired. A rotation compares this record with the operator's folder, so that a copy from
//! before a retirement hands no new keys to that machine.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;

use crate::error::Invalid;
use crate::record::BODY_BYTES_MAX;

/// The longest DNS name has 253 bytes.
const HOST_BYTES_MAX: usize = 255;
/// The CLI draws 16 digits.
const ID_BYTES_MAX: usize = 64;
const MACHINES_MAX: usize = 2048;
const _: () = assert!(MACHINES_MAX * (HOST_BYTES_MAX + ID_BYTES_MAX + 2) <= BODY_BYTES_MAX);

/// The id of each machine's last retirement, also if it has joined again.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Retirements(BTreeMap<String, String>);

impl Retirements {
    /// Replaces the machine's earlier retirement. Errors beyond the limits, and then changes nothing.
    pub fn record(&mut self, host: &str, id: &str) -> Result<(), Invalid> {
        if !is_plain(host, HOST_BYTES_MAX) || !is_plain(id, ID_BYTES_MAX) {
            return Err(Invalid::new(
                "a retirement needs a host of 1 to 255 and an id of 1 to 64 letters, digits or -_.:",
            ));
        }
        if self.0.len() >= MACHINES_MAX && !self.0.contains_key(host) {
            return Err(Invalid::new("at most 2,048 machines can be retired: drain this one instead"));
        }
        self.0.insert(host.into(), id.into());
        Ok(())
    }

    /// The ids by host.
    pub fn into_ids(self) -> BTreeMap<String, String> {
        self.0
    }

    /// The stored form: a line `HOST ID` for each machine.
    pub fn encode(&self) -> String {
        String::from_iter(self.0.iter().map(|(host, id)| format!("{host} {id}\n")))
    }

    /// `None`: the bytes are not from [`Self::encode`].
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let mut retirements = Self::default();
        for line in str::from_utf8(bytes).ok()?.lines() {
            let (host, id) = line.split_once(' ')?;
            retirements.record(host, id).ok()?;
        }
        Some(retirements)
    }
}

fn is_plain(text: &str, bytes_max: usize) -> bool {
    (1..=bytes_max).contains(&text.len())
        && text.chars().all(|it| it.is_ascii_alphanumeric() || "-_.:".contains(it))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn its_stored_form_stays() {
        let mut retirements = Retirements::decode(b"2001:db8::1 1f\nc.example 2e\n").unwrap();
        retirements.record("c.example", "3d").unwrap();
        assert_eq!(retirements.encode(), "2001:db8::1 1f\nc.example 3d\n");
        assert_eq!(Retirements::decode(b"c.example\n"), None);
    }

    #[test]
    fn a_refusal_changes_nothing() {
        let mut retirements = Retirements::default();
        for (host, id) in [("", "1"), ("a b", "1"), ("a", "1\nb"), ("a", &"1".repeat(ID_BYTES_MAX + 1))] {
            retirements.record(host, id).unwrap_err();
        }
        (0..MACHINES_MAX).for_each(|number| retirements.record(&format!("m{number}"), "1").unwrap());
        retirements.record("one-more", "1").unwrap_err();
        retirements.record("m0", "2").unwrap();
        assert_eq!(retirements.into_ids().len(), MACHINES_MAX);
    }
}
