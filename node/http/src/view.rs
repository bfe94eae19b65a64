//! What the query of an object's URL asks for: a version, and image options.

use std::borrow::Cow;

use holdfast_core::access::View;
use holdfast_core::error::Error;
use http::{Method, Request};
use node_objects::UrlRead;

use super::object_path::Target;

pub fn view_of(query: Option<&str>) -> Result<View, Error> {
    let (mut view, mut version) = (View::default(), None);
    for (name, value) in form_urlencoded::parse(query.unwrap_or_default().as_bytes()) {
        view.image.set(&name, &value)?;
        if name == "version" {
            version.get_or_insert(value);
        }
    }
    // Any other value is a page's own way to defeat caches.
    view.version = version.and_then(|text| text.parse().ok());
    Ok(view)
}

/// What a request to `/o/` or `/_s/` reads. `None`: its URL cannot have a token, or is no read of an object.
pub fn read_of<B>(request: &Request<B>) -> Result<Option<UrlRead>, Error> {
    let uri = request.uri();
    if uri.query().is_none() && !uri.path().starts_with("/_s/")
        || !matches!(*request.method(), Method::GET | Method::HEAD)
    {
        return Ok(None);
    }
    match Target::parse(uri.path())? {
        Target::Object(name) => Ok(Some(UrlRead::Object(name, view_of(uri.query())?))),
        Target::InFolder(bucket, _) => Ok(Some(UrlRead::Folder(bucket, view_of(uri.query())?))),
        Target::Bucket(_) => Ok(None),
    }
}

pub fn parameter<'a>(query: Option<&'a str>, wanted: &str) -> Option<Cow<'a, str>> {
    Some(form_urlencoded::parse(query?.as_bytes()).find(|(name, _)| name == wanted)?.1)
}
