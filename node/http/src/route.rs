//! Which part of the client port a path belongs to.

/// Where a request goes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Route {
    /// An RPC of `Objects`, `Chunks` or `Streams`.
    Objects(Rpc),
    /// Another gRPC service: `Cluster`, health, reflection, or an unknown one.
    OtherGrpc,
    /// `/o/…`, and the `/_s/…` of folder links.
    Plain,
    /// `/_tus` and its uploads.
    Tus,
    /// `/healthz`.
    Health,
    /// `/readyz`.
    Ready,
    /// `/metrics`.
    Metrics,
    /// MinIO's admin API, which the S3 front end serves.
    MinioAdmin,
    /// Any path at a website's domain.
    Site,
    /// Anything else: the page.
    Page,
}

/// An RPC of `Objects`, `Chunks` or `Streams`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Rpc {
    Put,
    Get,
    Head,
    Delete,
    Copy,
    Rename,
    List,
    Outcome,
    PutMany,
    GetMany,
    Begin,
    WriteChunk,
    ListChunks,
    Complete,
    Abort,
    ReadChunk,
    PutStream,
    GetStream,
    Watch,
    Unknown,
}

impl Rpc {
    /// All of them, in the order of their discriminants; those of `Chunks` and `Streams` with their service's name.
    pub const ALL: [(Self, &'static str); 20] = [
        (Self::Put, "Put"),
        (Self::Get, "Get"),
        (Self::Head, "Head"),
        (Self::Delete, "Delete"),
        (Self::Copy, "Copy"),
        (Self::Rename, "Rename"),
        (Self::List, "List"),
        (Self::Outcome, "Outcome"),
        (Self::PutMany, "PutMany"),
        (Self::GetMany, "GetMany"),
        (Self::Begin, "Chunks/Begin"),
        (Self::WriteChunk, "Chunks/Write"),
        (Self::ListChunks, "Chunks/List"),
        (Self::Complete, "Chunks/Complete"),
        (Self::Abort, "Chunks/Abort"),
        (Self::ReadChunk, "Chunks/Read"),
        (Self::PutStream, "Streams/Put"),
        (Self::GetStream, "Streams/Get"),
        (Self::Watch, "Watch/Watch"),
        (Self::Unknown, "unknown"),
    ];

    /// Whether it is of `Chunks`.
    pub fn is_of_chunks(self) -> bool {
        Self::ALL[self as usize].1.starts_with("Chunks/")
    }

    /// Whether its messages hold many bodies.
    pub fn is_many(self) -> bool {
        matches!(self, Self::PutMany | Self::GetMany)
    }
}

/// Sorts a raw path.
pub fn route(path: &str) -> Route {
    let is_other =
        |name: &&str| name.starts_with("Chunks/") || name.starts_with("Streams/") || *name == "Watch/Watch";
    let of_others = || path.strip_prefix("/holdfast.v1.").filter(is_other);
    if let Some(name) = path.strip_prefix("/holdfast.v1.Objects/").or_else(of_others) {
        let known = Rpc::ALL.iter().find(|(rpc, text)| *text == name && *rpc != Rpc::Unknown);
        return Route::Objects(known.map_or(Rpc::Unknown, |(rpc, _)| *rpc));
    }
    match path {
        "/healthz" | "/minio/health/live" => Route::Health,
        "/readyz" | "/minio/health/ready" | "/minio/health/cluster" | "/minio/health/cluster/read" => {
            Route::Ready
        }
        _ if path.starts_with("/minio/admin/v3/") || path.starts_with("/minio/admin/v4/") => {
            Route::MinioAdmin
        }
        "/metrics" => Route::Metrics,
        "/o" => Route::Plain,
        _ if path == "/_tus" || path.starts_with("/_tus/") => Route::Tus,
        _ if path.starts_with("/o/") || path.starts_with("/_s/") => Route::Plain,
        _ if path.starts_with("/holdfast.v1.") || path.starts_with("/grpc.") => Route::OtherGrpc,
        _ => Route::Page,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_sorted() {
        assert_eq!(route("/holdfast.v1.Objects/PutMany"), Route::Objects(Rpc::PutMany));
        assert_eq!(route("/holdfast.v1.Objects/unknown"), Route::Objects(Rpc::Unknown));
        assert_eq!(route("/holdfast.v1.Chunks/Write"), Route::Objects(Rpc::WriteChunk));
        assert_eq!(route("/holdfast.v1.Cluster/Status"), Route::OtherGrpc);
        assert_eq!(route("/grpc.health.v1.Health/Check"), Route::OtherGrpc);
        assert_eq!(route("/o/b/healthz"), Route::Plain);
        assert_eq!(route("/other"), Route::Page);
        for (at, (rpc, _)) in Rpc::ALL.iter().enumerate() {
            assert_eq!(at, *rpc as usize);
        }
    }
}
