//! What the objects of `node get --recursive` become below the folder. Keys allow more than paths do.

use std::path::Path;

use holdfast::ObjectInfo;

use super::failure::Failure;
use super::target::Scope;

/// A path below the folder: what the key has after the prefix's last slash.
pub(super) enum Local<'a> {
    File(&'a Path),
    /// Other tools store an empty object whose key ends with a slash to mark a folder.
    Folder(&'a Path),
}

/// `all`: every listed object, in key order.
pub(super) fn local<'a>(
    scope: &Scope,
    info: &'a ObjectInfo,
    all: &[ObjectInfo],
) -> Result<Local<'a>, Failure> {
    let target = scope.target(&info.key)?;
    let unnamed = || Failure::usage(format!("{target}: not a valid file name, get it separately"));
    if let (Some(key), 0) = (info.key.strip_suffix('/'), info.size) {
        let path = if info.key == scope.prefix { Some(Path::new("")) } else { below(scope, key) };
        return path.map(Local::Folder).ok_or_else(unnamed);
    }
    let folder = format!("{}/", info.key);
    let next = all.get(all.partition_point(|other| other.key < folder));
    if let Some(inside) = next.filter(|other| other.key.starts_with(&folder)) {
        return Err(Failure::failed(format!(
            "{target} clashes with {}, which needs a directory of that name: get it separately, under \
             another name",
            scope.target(&inside.key)?
        )));
    }
    below(scope, &info.key).map(Local::File).ok_or_else(unnamed)
}

/// Warns where the prefix is probably not what was meant.
pub(super) fn warn_of_scope(scope: &Scope, all: &[ObjectInfo]) {
    let is_inside = |info: &ObjectInfo| info.key[scope.prefix.len()..].starts_with('/');
    if all.is_empty() {
        eprintln!("warning: there are no objects below {scope}; check the bucket and the prefix");
    } else if !scope.is_folder()
        && all.iter().any(is_inside)
        && let Some(other) = all.iter().find(|info| !is_inside(info))
    {
        eprintln!("warning: the prefix also matches {}; for the folder alone, write {scope}/", other.key);
    }
}

/// `None`: the key begins or ends with a slash there, or has two in a row, which paths do not tell from one.
fn below<'a>(scope: &Scope, key: &'a str) -> Option<&'a Path> {
    let folder = scope.prefix.rfind('/').map_or(0, |slash| slash + 1);
    let name = &key[folder..];
    name.split('/').all(|segment| !segment.is_empty()).then(|| Path::new(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn objects_become_files_below_the_folder() {
        let of = |scope: &str, key| below(&scope.parse().unwrap(), key).map(|path| path.to_str().unwrap());
        assert_eq!(of("b", "a/b"), Some("a/b"));
        assert_eq!(of("b/photos/2026", "photos/2026/a"), Some("2026/a"));
        assert_eq!(of("b/photos/2026/", "photos/2026/a"), Some("a"));
        for bad in ["/a", "a//b", "a/"] {
            assert_eq!(of("b", bad), None, "{bad}");
        }
    }
}
