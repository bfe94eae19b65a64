//! The page of a folder link. It has no script and runs in a sandbox, since it shares its origin with the console.

use std::time::{Duration, UNIX_EPOCH};

use holdfast_core::image::ImageOptions;
use holdfast_core::record::Object;
use http::header::{CONTENT_SECURITY_POLICY, REFERRER_POLICY, X_CONTENT_TYPE_OPTIONS};
use http::{HeaderValue, Response, StatusCode};
use node_http::caching::YEAR_9999_UNIX_MS;
use node_http::reply;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use tonic::body::Body;

use crate::http::error_page::escaped;

/// A plain sandbox would block downloads. In a sandbox, some browsers match no picture with `'self'`.
const POLICY: &str =
    "default-src 'none'; img-src * data:; style-src 'unsafe-inline'; sandbox allow-downloads";
const STYLE: &str = include_str!("page.css");
/// The types that nodes resize.
const PICTURE_TYPES: [&str; 6] =
    ["image/jpeg", "image/png", "image/webp", "image/gif", "image/heic", "image/heif"];
/// Nearly no browser shows these, so their tiles download them.
const UNSHOWN_TYPES: [&str; 2] = ["image/heic", "image/heif"];

/// A file's name within its folder, and its head.
type File<'a> = (&'a str, &'a Object);

/// One page of a folder.
pub(super) struct FolderPage<'a> {
    /// From the shared folder's own name down to this folder, with a final slash.
    pub(super) path: &'a str,
    /// Their names end with a slash.
    pub(super) folders: Vec<&'a str>,
    pub(super) files: Vec<File<'a>>,
    pub(super) next_after: Option<&'a str>,
    /// Whether earlier pages exist.
    pub(super) is_continued: bool,
    /// The variant that tiles show. `None`: the link may read no small one.
    pub(super) thumbnail: Option<ImageOptions>,
    /// `false`: the link opens only one variant of each picture.
    pub(super) opens_originals: bool,
}

impl FolderPage<'_> {
    pub(super) fn into_response(mut self) -> Response<Body> {
        self.folders.sort_by_cached_key(|name| natural_order(name));
        self.files.sort_by_cached_key(|(name, _)| natural_order(name));
        let mut response = reply::with_body(StatusCode::OK, "text/html; charset=utf-8", self.html().into());
        for (name, value) in [
            (CONTENT_SECURITY_POLICY, POLICY),
            (X_CONTENT_TYPE_OPTIONS, "nosniff"),
            (REFERRER_POLICY, "no-referrer"),
        ] {
            response.headers_mut().insert(name, HeaderValue::from_static(value));
        }
        response
    }

    fn html(&self) -> String {
        let names = Vec::from_iter(self.path.strip_suffix('/').unwrap_or(self.path).split('/'));
        let (own_name, ancestors) = names.split_last().expect("a split has at least one part");
        let title = if own_name.is_empty() { "Shared files".to_owned() } else { escaped(own_name) };
        let (pictures, others): (Vec<File<'_>>, Vec<File<'_>>) = self
            .files
            .iter()
            .partition(|(_, object)| self.thumbnail.is_some() && has_type(object, &PICTURE_TYPES));
        let is_empty = self.files.is_empty() && self.folders.is_empty();
        let download = match self.opens_originals && !is_empty {
            true => "<a class=\"button\" href=\"?download\"><i class=\"icon down\"></i>Download all</a>",
            false => "",
        };
        let content = [
            section("Folders", "folders", self.folders.iter().map(|name| folder_tile(name))),
            section("Pictures", "pictures", pictures.iter().map(|file| self.picture_tile(*file))),
            section("Files", "files", others.iter().map(|file| self.file_row(*file))),
            if is_empty {
                "<p class=\"empty\">There are no files here.</p>".to_owned()
            } else {
                String::new()
            },
            self.paging(),
        ];
        format!(
            "<!doctype html><html lang=\"en\"><meta charset=\"utf-8\"><meta name=\"viewport\" content=\"width=device-width\">\
             <meta name=\"robots\" content=\"noindex\"><title>{title}</title><style>{STYLE}</style>\
             <header><div>{}<h1 dir=\"auto\">{title}</h1><p>{}</p></div>{download}</header><main>{}</main></html>\n",
            breadcrumbs(ancestors),
            self.summary(),
            content.concat(),
        )
    }

    /// The counts, unless they would be those of one page only.
    fn summary(&self) -> String {
        let counts = [(self.folders.len(), "folder"), (self.files.len(), "file")];
        let counts = counts
            .into_iter()
            .filter(|(count, _)| *count > 0 && self.next_after.is_none() && !self.is_continued);
        let counts =
            counts.map(|(count, noun)| format!("{count} {noun}{}", if count == 1 { "" } else { "s" }));
        Vec::from_iter(["Shared folder".to_owned()].into_iter().chain(counts)).join(" · ")
    }

    fn picture_tile(&self, (name, object): File<'_>) -> String {
        let url = url_of(name);
        let thumbnail = self.thumbnail.unwrap_or_default().to_query().replace('&', "&amp;");
        let opened = if self.opens_originals && has_type(object, &UNSHOWN_TYPES) { "?download" } else { "" };
        format!(
            "<li><a href=\"{url}{opened}\"><span class=\"frame\"><img alt=\"\" loading=\"lazy\" src=\"{url}?{thumbnail}\"></span>\
             <span class=\"name\" dir=\"auto\">{}</span></a>",
            escaped(name)
        )
    }

    fn file_row(&self, (name, object): File<'_>) -> String {
        let url = url_of(name);
        let extension =
            name.rsplit_once('.').map(|(_, extension)| extension).filter(|extension| extension.len() <= 4);
        let badge = format!(
            "<span class=\"badge {}\" aria-hidden=\"true\">{}</span>",
            kind_of(object),
            escaped(extension.unwrap_or_default())
        );
        let label = format!("{badge}<span class=\"name\" dir=\"auto\">{}</span>", escaped(name));
        let facts = format!(
            "<span class=\"facts\"><span>{}</span><span>{}</span></span>",
            date_text(object),
            size_text(object.size)
        );
        if !self.opens_originals && !has_type(object, &PICTURE_TYPES) {
            return format!(
                "<li><span class=\"entry closed\">{label}<span class=\"facts\">This link opens only pictures</span></span>"
            );
        }
        format!(
            "<li><a class=\"entry\" href=\"{url}\">{label}{facts}</a>\
             <a class=\"save\" href=\"{url}?download\" aria-label=\"Download\" title=\"Download\"><i class=\"icon down\"></i></a>"
        )
    }

    fn paging(&self) -> String {
        let first =
            if self.is_continued { "<a class=\"button plain\" href=\"./\">First page</a>" } else { "" };
        let next = self
            .next_after
            .map(|after| format!("<a class=\"button plain\" href=\"?after={}\">More…</a>", encoded(after)));
        format!("<p class=\"paging\">{first}{}</p>", next.unwrap_or_default())
    }
}

fn section(heading: &str, class: &str, items: impl Iterator<Item = String>) -> String {
    let items = String::from_iter(items);
    if items.is_empty() { items } else { format!("<h2>{heading}</h2><ul class=\"{class}\">{items}</ul>") }
}

fn breadcrumbs(ancestors: &[&str]) -> String {
    let links = ancestors.iter().enumerate().map(|(at, name)| {
        format!("<a href=\"{}\" dir=\"auto\">{}</a>", "../".repeat(ancestors.len() - at), escaped(name))
    });
    if ancestors.is_empty() {
        String::new()
    } else {
        format!("<nav aria-label=\"Parent folders\">{}</nav>", String::from_iter(links))
    }
}

fn folder_tile(name: &str) -> String {
    let shown = escaped(name.strip_suffix('/').unwrap_or(name));
    format!(
        "<li><a href=\"{}\"><i class=\"icon folder\"></i><span class=\"name\" dir=\"auto\">{shown}</span></a>",
        url_of(name)
    )
}

fn url_of(name: &str) -> String {
    format!("./{}", encoded(name))
}

fn encoded(name: &str) -> String {
    utf8_percent_encode(name, const { &NON_ALPHANUMERIC.remove(b'/').remove(b'.') }).to_string()
}

fn has_type(object: &Object, types: &[&str]) -> bool {
    let essence = object.content_type.split(';').next().unwrap_or_default().trim();
    types.iter().any(|known| known.eq_ignore_ascii_case(essence))
}

/// The class that colours a file's badge.
fn kind_of(object: &Object) -> &'static str {
    let kinds = [
        ("pdf", "pdf"),
        ("sheet", "sheet"),
        ("csv", "sheet"),
        ("video/", "media"),
        ("audio/", "media"),
        ("image/", "media"),
    ];
    let kind = kinds.into_iter().find(|(part, _)| object.content_type.contains(part));
    kind.map_or("text", |(_, class)| class)
}

/// Sorts without case, and numbers by their value: "Week 2" comes before "Week 10".
fn natural_order(name: &str) -> String {
    let mut key = String::new();
    let mut rest = name;
    while let Some(first) = rest.chars().next() {
        let digits = rest.len() - rest.trim_start_matches(|letter: char| letter.is_ascii_digit()).len();
        if digits == 0 {
            key.extend(first.to_lowercase());
        } else {
            let number = rest[..digits].trim_start_matches('0');
            key += &format!("{:04}{number}", number.len());
        }
        rest = &rest[digits.max(first.len_utf8())..];
    }
    key
}

/// Such as `4 Jan 2027`, in UTC.
fn date_text(object: &Object) -> String {
    let time = UNIX_EPOCH + Duration::from_millis(object.modified_unix_ms.min(YEAR_9999_UNIX_MS - 1));
    httpdate::fmt_http_date(time)["Mon, ".len().."Mon, 04 Jan 2027".len()].trim_start_matches('0').to_owned()
}

fn size_text(bytes: u64) -> String {
    match bytes {
        ..1_000 => format!("{bytes} B"),
        1_000..999_500 => format!("{:.0} kB", bytes as f64 / 1e3),
        999_500..999_950_000 => format!("{:.1} MB", bytes as f64 / 1e6),
        _ => format!("{:.1} GB", bytes as f64 / 1e9),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_sort_by_their_value() {
        let mut names = ["week 10", "Week 2", "Week 1b", "apple", "Week 001"];
        names.sort_by_key(|name| natural_order(name));
        assert_eq!(names, ["apple", "Week 001", "Week 1b", "Week 2", "week 10"]);
    }
}
