//! Bounds a HEIC's tables before `heic-rs` uses them. It searches them linearly, and allocates the counts that they declare.

use heic_rs::boxes::BoxIter;
use heic_rs::context::Context;
use heic_rs::meta::iloc::Construction;
use heic_rs::{Error, Result};

/// Phones write tens of kilobytes, with their colour profiles.
const META_BYTES_MAX: usize = 512 << 10;
/// A 200-megapixel photo has 768 tiles.
const ITEMS_MAX: usize = 2048;
/// For one item. Phones write under 10.
const PROPERTIES_MAX: usize = 32;
/// An item's entry in `ipma` has 5 to 15 bytes.
const ASSOCIATION_BYTES_MAX: usize = 16 * ITEMS_MAX;
/// An item's `hvcC` has about 100 bytes, or 2,500 with x265's settings in it.
const CONFIGURATION_BYTES_MAX: usize = 8 << 10;

const OVERSIZED: Error = Error::Unsupported("too many items or properties");

pub(super) fn open(source: &[u8]) -> Result<Context<'_>> {
    let (_, _, meta) = BoxIter::new(source).require(b"meta", "meta")?.full_box("meta")?;
    if meta.remaining() > META_BYTES_MAX {
        return Err(OVERSIZED);
    }
    let mut association_bytes = 0;
    for child in BoxIter::new(meta.rest()) {
        let child = child?;
        // Extents without fields take no space in the file, so six bytes could declare 1.5 MB of them.
        if child.is(b"iloc") && child.payload.get(4) == Some(&0) {
            return Err(Error::Malformed("extents without an offset or a length"));
        }
        if child.is(b"iprp") {
            let tables = child.children().map_while(Result::ok).filter(|table| table.is(b"ipma"));
            association_bytes += tables.map(|table| table.payload.len()).sum::<usize>();
        }
    }
    if association_bytes > ASSOCIATION_BYTES_MAX {
        return Err(OVERSIZED);
    }
    let file = Context::open(source)?;
    let meta = &file.meta;
    let counts = [meta.items.len(), meta.locations.len(), meta.refs.len(), meta.props.assoc.len()];
    if counts
        .into_iter()
        .chain(meta.refs.iter().map(|reference| reference.to.len()))
        .any(|count| count > ITEMS_MAX)
    {
        return Err(OVERSIZED);
    }
    for (_, associations) in &meta.props.assoc {
        let properties = associations.iter().filter_map(|association| meta.props.resolve(*association));
        // The other properties are borrowed, or have a fixed size.
        let scanned = properties.filter(|property| property.is(b"hvcC") || property.is(b"auxC"));
        let bytes: usize = scanned.map(|property| property.payload.len()).sum();
        if associations.len() > PROPERTIES_MAX || bytes > CONFIGURATION_BYTES_MAX {
            return Err(OVERSIZED);
        }
    }
    Ok(file)
}

/// An item's bytes. Assembling one from other items takes exponential time, and from several extents a copy.
pub(super) fn data<'a>(file: &Context<'a>, id: u32) -> Result<&'a [u8]> {
    let location = file.meta.location(id).ok_or(Error::MissingItem(id))?;
    if location.extents.len() == 1
        && location.construction != Construction::Item
        && let std::borrow::Cow::Borrowed(data) = file.item_data(id)?
    {
        return Ok(data);
    }
    Err(Error::Unsupported("an image that is not stored in one piece"))
}
