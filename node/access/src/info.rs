//! Objects' heads as their callers see them.

use holdfast_core::attribute::{Attribute, public_attributes};
use holdfast_core::error::Error;
use holdfast_core::headers::without_attributes;
use holdfast_core::ids::ObjectKey;
use holdfast_core::record::{Object, Record};
use holdfast_core::term::Version;
use holdfast_proto::convert::{info_to_wire, infos_to_wire};
use holdfast_proto::v1;
use node_backend::request::object_of;

use crate::principal::Principal;

/// The head of a record that an operation answered. Errors with `NotFound` for a tombstone.
pub fn info_for(principal: &Principal, key: &ObjectKey, record: &Record) -> Result<v1::ObjectInfo, Error> {
    Ok(shown(principal, info_to_wire(key, record.version, object_of(record)?)))
}

/// The heads of a listing.
pub fn infos_for(principal: &Principal, objects: Vec<(ObjectKey, Version, Object)>) -> Vec<v1::ObjectInfo> {
    infos_to_wire(objects).map(|info| shown(principal, info)).collect()
}

/// An object's head, for an anonymous caller.
pub fn object_info(key: &ObjectKey, version: Version, object: &Object) -> v1::ObjectInfo {
    shown(&Principal::default(), info_to_wire(key, version, object))
}

/// The same of a listing's objects.
pub fn object_infos(objects: Vec<(ObjectKey, Version, Object)>) -> Vec<v1::ObjectInfo> {
    infos_for(&Principal::default(), objects)
}

/// Without quotes. An object from a native put has no MD5, and the `-1` keeps clients from taking its ETag for one.
pub fn s3_etag(object: &Object) -> String {
    let of_hash = || format!("{}-1", &blake3::Hash::from(object.hash).to_hex()[..32]);
    Attribute::ETAG.of(&object.headers).map_or_else(of_hash, str::to_owned)
}

fn shown(principal: &Principal, mut info: v1::ObjectInfo) -> v1::ObjectInfo {
    if principal.is_signed_in() {
        info.attributes = public_attributes(&info.headers);
    }
    if !principal.has_attributes {
        info.headers = without_attributes(info.headers);
    }
    info
}
