//! The write-ahead log, whose segments also hold the bodies of small objects.

pub(super) mod bodies;
pub(super) mod fact;
pub(super) mod frame;
pub(super) mod location;
pub(super) mod log;
pub(super) mod replay;
pub(super) mod segments;
