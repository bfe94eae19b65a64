//! What a file's name tells about it: whether it is compressed, may be cached for good, and outlives its release.

const CODE: [&str; 4] = ["js", "mjs", "css", "wasm"];
const TEXT: [&str; 12] =
    ["html", "htm", "json", "map", "svg", "txt", "xml", "md", "csv", "yaml", "webmanifest", "ttf"];
/// The other kinds of files that bundlers give hashed names. People name documents.
const MEDIA: [&str; 17] = [
    "png", "jpg", "jpeg", "gif", "webp", "avif", "svg", "ico", "woff", "woff2", "ttf", "otf", "eot", "mp4",
    "webm", "mp3", "ogg",
];
/// Frameworks put only hashed files here: Next.js, SvelteKit, Astro and Nuxt.
const HASHED_FOLDERS: [&str; 4] = ["_next/static/", "_app/immutable/", "_astro/", "_nuxt/"];
/// Bundlers put hashed files here, and people put others.
const ASSET_FOLDERS: [&str; 3] = ["assets", "static", "media"];
/// The names of Angular's bundles, which are at a site's root.
const ANGULAR_BUNDLES: [&str; 6] = ["main", "chunk", "polyfills", "styles", "scripts", "worker"];

/// Whether a deploy also stores the file with gzip.
pub fn is_compressed(path: &str) -> bool {
    is_code(path) || TEXT.contains(&extension(path))
}

/// Whether a page in an open tab may need the file after its release was replaced. Only such files stay available.
pub(super) fn is_asset(path: &str) -> bool {
    is_code(path) || is_hashed(path)
}

/// Whether a bundler has put a hash of the contents into this name. A wrong yes is cached for a year, so in doubt it says no.
pub fn is_hashed(path: &str) -> bool {
    if !is_code(path) && !MEDIA.contains(&extension(path)) {
        return false;
    }
    let (folder, name) = path.rsplit_once('/').unwrap_or(("", path));
    let is_at = |at: usize| at == 0 || path[..at].ends_with('/');
    if HASHED_FOLDERS.iter().any(|folder| path.match_indices(folder).any(|(at, _)| is_at(at))) {
        return true;
    }
    let is_among_assets = folder.split('/').any(|folder| ASSET_FOLDERS.contains(&folder));
    if !is_code(path) && !is_among_assets {
        return false;
    }
    has_hex_hash(name) || has_base32_hash(name, is_among_assets) || is_among_assets && has_base64_hash(name)
}

/// The type of a file without an extension, which frameworks write for pictures and for phones. `start` may be empty.
/// It is never one that runs scripts.
pub fn sniffed_type(path: &str, start: &[u8]) -> Option<&'static str> {
    if !extension(path).is_empty() {
        return None;
    }
    let name = path.rsplit('/').next().unwrap_or_default();
    match start {
        [0x89, b'P', b'N', b'G', ..] => Some("image/png"),
        [0xff, 0xd8, 0xff, ..] => Some("image/jpeg"),
        [b'G', b'I', b'F', b'8', ..] => Some("image/gif"),
        [b'R', b'I', b'F', b'F', _, _, _, _, b'W', b'E', b'B', b'P', ..] => Some("image/webp"),
        _ if name == "apple-app-site-association" => Some("application/json"),
        _ if path.starts_with(".well-known/") && start.trim_ascii_start().starts_with(b"{") => {
            Some("application/json")
        }
        _ if name.starts_with("opengraph-image") || name.starts_with("twitter-image") => Some("image/png"),
        _ => None,
    }
}

pub(super) fn is_code(path: &str) -> bool {
    CODE.contains(&extension(path))
}

pub(super) fn extension(path: &str) -> &str {
    let after_dot = path.rsplit_once('.').map(|(_, extension)| extension);
    after_dot.filter(|extension| !extension.contains('/')).unwrap_or_default()
}

/// webpack's and Parcel's: `main.3f2a9c1b.js`. A UUID names a thing, not its contents.
fn has_hex_hash(name: &str) -> bool {
    let is_hex = |part: &str| part.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
    // A word and a year, or a date and a letter, change only once.
    let is_hash = |part: &str| part.len() >= 8 && is_hex(part) && changes_of_kind(part) >= 2;
    let has_uuid = name.split('-').filter(|part| part.len() == 4 && is_hex(part)).count() >= 3;
    !has_uuid && name.split(['.', '-']).skip(1).any(is_hash)
}

/// Angular's and esbuild's: `chunk-5INURTSO.js`.
fn has_base32_hash(name: &str, is_among_assets: bool) -> bool {
    let stem = name.split('.').next().unwrap_or_default();
    let Some((bundle, hash)) = stem.rsplit_once('-') else { return false };
    let is_base32 = hash.len() == 8 && hash.bytes().all(|byte| matches!(byte, b'A'..=b'Z' | b'2'..=b'7'));
    let may_be_word = changes_of_kind(hash) == 0 && hash.matches(['A', 'E', 'I', 'O', 'U']).count() >= 2;
    is_base32
        && !may_be_word
        && (ANGULAR_BUNDLES.contains(&bundle) || is_among_assets && changes_of_kind(hash) >= 3)
}

/// Vite's: `index-BHh_Wo17.js`. Eight letters can also be words, as in `app-mainMenu.js`, so some real hashes are missed.
fn has_base64_hash(name: &str) -> bool {
    let is_random = |hash: &str| {
        let is_base64 = hash.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-".contains(&byte));
        let mut lower_runs = hash.split(|c: char| !c.is_ascii_lowercase());
        let has_syllable = lower_runs.any(|run| run.len() >= 3 && run.contains(['a', 'e', 'i', 'o', 'u']));
        let capitals = hash.bytes().filter(u8::is_ascii_uppercase).count();
        is_base64 && !has_syllable && capitals >= 2 && changes_of_kind(hash) >= 4
    };
    let mut eights =
        name.match_indices(['.', '-']).filter_map(|(at, _)| name.get(at + 1..at + 10)?.strip_suffix('.'));
    eights.any(is_random)
}

/// How often a text changes between capitals, small letters, digits and signs.
fn changes_of_kind(text: &str) -> usize {
    let kind = |byte: u8| (byte.is_ascii_uppercase(), byte.is_ascii_lowercase(), byte.is_ascii_digit());
    text.as_bytes().windows(2).filter(|pair| kind(pair[0]) != kind(pair[1])).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bundlers_names_count_as_hashed() {
        for path in [
            "assets/index-BHh_Wo17.js",
            "assets/a.md.DoG-IKde.lean.js",
            "static/main.3f2a9c1b.css",
            "static/media/logo.6ce24c58023cc2f8fd88.svg",
            "main.3f2a9c1b4d5e6f70.js",
            "_next/static/x.js",
            "_nuxt/Cxyzabcd.js",
            "docs/_nuxt/entry.DlAUqK2U.css",
            "main-XQZKWJRT.js",
            "chunk-5INURTSO.js",
            "media/font-A2BC3DEF.woff2",
        ] {
            assert!(is_hashed(path), "{path}");
        }
    }

    #[test]
    fn names_that_people_give_are_revalidated() {
        for path in [
            "app.js",
            "assets/app-mainMenu.js",
            "assets/app-isMyTurn.js",
            "assets/app-myAPIKey.js",
            "assets/app-toBase64.js",
            "assets/app-SETTINGS.js",
            "assets/prices-2027Q1v2.pdf",
            "assets/chart-2027Q1v2.png",
            "assets/logo-original.png",
            "assets/Inter-SemiBold.woff2",
            "assets/index-BHh_Wo17.js.map",
            "assets/é-ééééé.js",
            "assets/550e8400-e29b-41d4-a716-446655440a00.png",
            "item/550e8400-e29b-41d4-a716-446655440a00.txt",
            "avatars/user-3f2a9c1b.png",
            "_nuxt/builds/latest.json",
            "my_nuxt/logo.png",
            "a-20240101.jpg",
            "assets/hero-face2024.png",
            "media/scan-20240131a.png",
            "styles-OVERRIDE.css",
            "a.3f2a9c1b.html",
        ] {
            assert!(!is_hashed(path), "{path}");
        }
    }

    #[test]
    fn only_a_file_without_an_extension_is_sniffed() {
        assert_eq!(sniffed_type("blog/icon", b"\x89PNG\r\n"), Some("image/png"));
        assert_eq!(sniffed_type("opengraph-image", b"\xff\xd8\xff\xe0"), Some("image/jpeg"));
        assert_eq!(sniffed_type("opengraph-image", b""), Some("image/png"));
        assert_eq!(sniffed_type(".well-known/matrix/server", b" {}"), Some("application/json"));
        assert_eq!(sniffed_type("page", b"<html>"), None);
        assert_eq!(sniffed_type("data.bin", b"\x89PNG\r\n"), None);
    }
}
