//! Corrupt records and bodies: which are known, and how the index is repaired.

pub(super) mod body_damage;
pub(super) mod lost;
pub(super) mod mend;
pub(super) mod unmended;
