//! Every RPC and route, by every kind of caller. An RPC without an entry fails the test.

use holdfast::{GrantOptions, PutOptions, Recipient, Role};
use holdfast_proto::v1;
use holdfast_proto::v1::put_stream_request::Part;
use prost::Message;

use super::*;
use crate::scene::play;

const FOLDER: &str = "users/alice/";
const KEY: &str = "users/alice/file";
const STAFF_URL: &str = "https://staff.test";

#[derive(Clone, Copy, PartialEq, Debug)]
enum Who {
    Anonymous,
    Expired,
    Revoked,
    Other,
    /// Through a grant on alice's folder.
    Viewer,
    Editor,
    /// Through a revoked grant, and through that of another user.
    Former,
    Stranger,
    Owner,
    Monitor,
    Backup,
    Admin,
    /// Users with an issuer's roles.
    StaffMonitor,
    StaffAdmin,
}

impl Who {
    /// The caller whose rights it has.
    fn rights(self) -> Self {
        match self {
            Self::StaffMonitor => Self::Monitor,
            Self::StaffAdmin => Self::Admin,
            who => who,
        }
    }
}

const EVERYBODY: &[Who] = &[
    Who::Anonymous,
    Who::Expired,
    Who::Revoked,
    Who::Other,
    Who::Viewer,
    Who::Editor,
    Who::Former,
    Who::Stranger,
    Who::Owner,
    Who::Monitor,
    Who::Backup,
    Who::Admin,
    Who::StaffMonitor,
    Who::StaffAdmin,
];
const OWNERS: &[Who] = &[Who::Owner, Who::Admin];
const WRITERS: &[Who] = &[Who::Editor, Who::Owner, Who::Admin];
const USERS: &[Who] = &[Who::Other, Who::Viewer, Who::Editor, Who::Owner];
const VALID: &[Who] = &[
    Who::Anonymous,
    Who::Other,
    Who::Viewer,
    Who::Editor,
    Who::Owner,
    Who::Monitor,
    Who::Backup,
    Who::Admin,
];
const HISTORIANS: &[Who] = &[Who::Owner, Who::Backup, Who::Admin];
const READERS: &[Who] = &[Who::Viewer, Who::Editor, Who::Owner, Who::Backup, Who::Admin];
const BACKUPS: &[Who] = &[Who::Backup, Who::Admin];
const SIGNED_IN: &[Who] = &[Who::Other, Who::Viewer, Who::Editor, Who::Owner, Who::Admin];
const OPERATORS: &[Who] = &[Who::Monitor, Who::Admin];
const ADMINS: &[Who] = &[Who::Admin];

/// A request about alice's file.
macro_rules! about {
    ($message:ident $(, $field:ident: $value:expr)*) => {{
        #[allow(clippy::needless_update, reason = "some messages have no other field")]
        let message = v1::$message { bucket: "b".into(), key: KEY.into(), $($field: $value.into(),)* ..Default::default() };
        message
    }};
}

/// Who may call an RPC, and a valid request. The requests of administrators may be empty, since nobody else's is read.
fn entry(rpc: &str, op: holdfast::OpId, share: &str, grant: &str) -> (&'static [Who], Vec<Vec<u8>>) {
    let (id, hash) = (op.to_bytes().to_vec(), blake3::hash(b"x").as_bytes().to_vec());
    // Many messages begin with a bucket, and a prefix or an id.
    let naming = |text: &str| v1::UsageRequest { bucket: "b".into(), prefix: text.into() }.encode_to_vec();
    let message = match rpc {
        "Grants/WhoAmI" => return (VALID, vec![naming("")]),
        "Grants/Accept" | "Grants/Received" => return (USERS, vec![naming("")]),
        "Grants/Export" | "Shares/Export" => return (BACKUPS, vec![naming("")]),
        "Grants/Import" | "Shares/Import" => return (ADMINS, vec![naming("")]),
        "Grants/List" | "Shares/ListAll" | "Search/Find" => naming(FOLDER),
        "Grants/Revoke" => naming(grant),
        "Grants/SetRole" => v1::SetGrantRoleRequest {
            request_id: id.into(),
            bucket: "b".into(),
            id: grant.into(),
            role: "viewer".into(),
        }
        .encode_to_vec(),
        // It ends only what its caller may delete.
        "Folders/Unshare" => return (READERS, vec![naming("users/alice/old/")]),
        "Folders/Rename" => v1::RenameFolderRequest {
            bucket: "b".into(),
            from: "users/alice/old/".into(),
            to: "users/alice/new/".into(),
            ..Default::default()
        }
        .encode_to_vec(),
        "Shares/CreateResizedFolder" => {
            let folder =
                v1::CreateFolderShareRequest::decode(&*entry("Shares/CreateFolder", op, share, grant).1[0])
                    .ok();
            v1::CreateResizedFolderShareRequest { folder, image: "width=64".into() }.encode_to_vec()
        }
        "Grants/Create" => v1::CreateGrantRequest {
            request_id: id.into(),
            bucket: "b".into(),
            path: FOLDER.into(),
            role: "viewer".into(),
            ..Default::default()
        }
        .encode_to_vec(),
        "Shares/CreateFolder" => v1::CreateFolderShareRequest {
            request_id: id.into(),
            bucket: "b".into(),
            prefix: FOLDER.into(),
            ..Default::default()
        }
        .encode_to_vec(),
        "Cluster/Topology" => return (EVERYBODY, vec![Vec::new()]),
        "Cluster/Status" => return (OPERATORS, vec![Vec::new()]),
        "Access/ListBuckets" | "Access/ExportSettings" | "Access/RecordBackup" => {
            return (BACKUPS, vec![Vec::new()]);
        }
        "Cluster/ChangeLayout"
        | "Cluster/Scrub"
        | "Access/PutBucket"
        | "Access/DeleteBucket"
        | "Access/CreateKey"
        | "Access/ImportKey"
        | "Access/ListKeys"
        | "Access/RevokeKey"
        | "Access/PutIssuer"
        | "Access/ListIssuers"
        | "Access/DeleteIssuer"
        | "Usage/ListUploads"
        | "Usage/AbortUpload"
        | "Access/ImportSettings"
        | "Versions/Expire"
        | "Hooks/Put"
        | "Hooks/List"
        | "Hooks/Delete"
        | "Hooks/Secret"
        | "Hooks/Test"
        | "Hooks/ListDeliveries"
        | "Hooks/Replay"
        | "Hooks/Discard"
        | "Grants/Explain"
        | "Access/Explain" => return (ADMINS, vec![Vec::new()]),
        "Streams/Put" => {
            let parts = [Part::Begin(about!(PutRequest)), Part::End(Default::default())];
            return (
                WRITERS,
                parts.map(|part| v1::PutStreamRequest { part: Some(part) }.encode_to_vec()).into(),
            );
        }
        "Streams/Get" => about!(GetStreamRequest).encode_to_vec(),
        "Access/Sign" => about!(SignRequest).encode_to_vec(),
        "Access/CreateSigner" => v1::CreateSignerRequest {
            bucket: "b".into(),
            prefix: "users/alice/".into(),
            ..Default::default()
        }
        .encode_to_vec(),
        "Shares/Create" => about!(CreateShareRequest, request_id: id).encode_to_vec(),
        "Shares/List" => {
            return (
                SIGNED_IN,
                vec![v1::ListSharesRequest { bucket: "b".into(), ..Default::default() }.encode_to_vec()],
            );
        }
        "Shares/Revoke" => v1::RevokeShareRequest { bucket: "b".into(), id: share.into() }.encode_to_vec(),
        "Objects/Put" => about!(PutRequest).encode_to_vec(),
        "Objects/Get" => about!(GetRequest).encode_to_vec(),
        "Objects/Head" => about!(HeadRequest).encode_to_vec(),
        "Objects/Delete" => about!(DeleteRequest).encode_to_vec(),
        "Objects/Copy" | "Objects/Rename" => {
            about!(CopyRequest, from_key: "users/alice/source").encode_to_vec()
        }
        "Objects/List" => {
            v1::ListRequest { bucket: "b".into(), prefix: "users/alice/".into(), ..Default::default() }
                .encode_to_vec()
        }
        "Usage/Get" => v1::UsageRequest { bucket: "b".into(), prefix: "users/alice/".into() }.encode_to_vec(),
        "Watch/Watch" => {
            let scopes = vec![v1::ListRequest {
                bucket: "b".into(),
                prefix: "users/alice/".into(),
                ..Default::default()
            }];
            v1::WatchRequest { scopes, unlisted: Vec::new() }.encode_to_vec()
        }
        "Metadata/Replace" => {
            let condition =
                holdfast::Condition::IfVersion(holdfast::Version(holdfast_core::term::Ballot::ZERO));
            about!(PutRequest, condition: holdfast_proto::convert::condition_to_wire(condition))
                .encode_to_vec()
        }
        "Objects/Outcome" => about!(OutcomeRequest, op_id: id).encode_to_vec(),
        "Objects/PutMany" => v1::PutManyRequest { puts: vec![about!(PutRequest)] }.encode_to_vec(),
        "Objects/GetMany" => {
            v1::GetManyRequest { gets: vec![about!(GetRequest)], ..Default::default() }.encode_to_vec()
        }
        "Versions/List" => about!(ListVersionsRequest).encode_to_vec(),
        "Versions/ListTrash" => {
            v1::ListRequest { bucket: "b".into(), prefix: "users/alice/".into(), ..Default::default() }
                .encode_to_vec()
        }
        "Versions/Get" => about!(GetVersionRequest, version_id: "null").encode_to_vec(),
        "Versions/Restore" | "Versions/Purge" => about!(VersionRequest, version_id: "null").encode_to_vec(),
        "Versions/Undelete" => about!(VersionRequest).encode_to_vec(),
        "Versions/SetLock" => {
            return (ADMINS, vec![about!(VersionRequest, legal_hold: true).encode_to_vec()]);
        }
        "Versions/Rewind" => {
            v1::RewindRequest { bucket: "b".into(), prefix: "users/alice/".into(), ..Default::default() }
                .encode_to_vec()
        }
        "Chunks/Begin" => about!(BeginRequest).encode_to_vec(),
        "Chunks/Write" => about!(WriteChunkRequest, upload: id, body: "x").encode_to_vec(),
        "Chunks/List" => about!(ListChunksRequest, upload: id).encode_to_vec(),
        "Chunks/Complete" => about!(CompleteRequest, upload: id, size: 1_u64, hash: hash).encode_to_vec(),
        "Chunks/Abort" => about!(AbortRequest, upload: id).encode_to_vec(),
        "Chunks/Read" => about!(ReadChunkRequest, upload: id, size: 1_u64, hash: hash).encode_to_vec(),
        _ => panic!("{rpc} has no entry in the authorization matrix"),
    };
    let allowed = match rpc.split_once('/').unwrap() {
        // A rewind lists first, and is then refused key by key.
        ("Versions", "List" | "ListTrash" | "Rewind") => HISTORIANS,
        (_, "Get" | "Head" | "GetMany" | "Read" | "Watch" | "Sign" | "CreateSigner" | "Find")
        | ("Objects", "List") => READERS,
        // Of the current version, which needs no history.
        ("Versions", "Restore") => WRITERS,
        ("Versions" | "Shares" | "Grants", _) => OWNERS,
        _ => WRITERS,
    };
    (allowed, vec![message])
}

/// The HTTP status that `who` must be refused with.
fn refusal(allowed: &[Who], who: Who) -> Option<u16> {
    (!allowed.contains(&who.rights()))
        .then_some(if matches!(who, Who::Anonymous | Who::Expired | Who::Revoked) { 401 } else { 403 })
}

#[test]
fn every_rpc_and_route_admits_only_its_callers() {
    play(async {
        let bed =
            Bed::start(1, &OWN_FOLDER.replace("'read'", "'read', 'share', 'history', 'purge', 'grant'"), &[])
                .await;
        let (revoked, monitor, backup, admin) =
            tokio::join!(bed.key("admin"), bed.key("monitor"), bed.key("backup"), bed.key("admin"));
        assert_eq!(bed.ask(&revoked.token, "GET", "/metrics", &[], b"").status, 200);
        bed.admin.revoke_key(&revoked.id).await.unwrap();
        let expired = signed("HS256", APP_SECRET, &json!({ "exp": now_s() - 1 }));
        let alice = bed.user("alice");
        let grant = async |to: &str, role| {
            alice.grant("b", FOLDER, GrantOptions::to(Recipient::User(to.into()), role)).await.unwrap().id
        };
        let (viewer, editor, former) =
            tokio::join!(grant("bob", Role::Viewer), grant("bob", Role::Editor), grant("bob", Role::Editor));
        assert!(alice.revoke_grant("b", &former).await.unwrap());
        let through = |id: &str, user| format!("hfa_b_{id}_{}", jwt(user));
        set_staff_issuer(&bed).await;
        let staff = |group| {
            signed("HS256", APP_SECRET, &json!({ "iss": STAFF_URL, "aud": "console", "groups": [group] }))
        };
        let tokens = [
            String::new(),
            expired,
            revoked.token,
            jwt("bob"),
            through(&viewer, "bob"),
            through(&editor, "bob"),
            through(&former, "bob"),
            through(&editor, "carol"),
            jwt("alice"),
            monitor.token,
            backup.token,
            admin.token,
            staff("support"),
            staff("ops"),
        ];
        let files = prost_types::FileDescriptorSet::decode(holdfast_proto::DESCRIPTORS).unwrap().file;
        let rpcs: Vec<_> = files
            .iter()
            .flat_map(|file| &file.service)
            .flat_map(|service| {
                service.method.iter().map(|method| format!("{}/{}", service.name(), method.name()))
            })
            .collect();
        assert!(rpcs.len() > 30, "{rpcs:?}");
        for (&who, token) in EVERYBODY.iter().zip(&tokens) {
            bed.admin.put("b", "users/alice/source", "source", PutOptions::default()).await.unwrap();
            let before = bed.admin.put("b", KEY, "private", PutOptions::default()).await.unwrap().version;
            bed.admin.put("b", "users/alice/picture", links::PICTURE, PutOptions::default()).await.unwrap();
            let share = bed.user("alice").share("b", KEY, Default::default()).await.unwrap();
            let of_carol = grant("carol", Role::Viewer).await;
            for rpc in &rpcs {
                let (allowed, request) = entry(rpc, bed.admin.fresh_op_id(), &share.id, &of_carol);
                if rpc == "Watch/Watch" {
                    // Its response has no end, and refuses scope by scope.
                    let options =
                        holdfast::WatchOptions { prefix: "users/alice/".into(), ..Default::default() };
                    let urls = bed.cluster.urls();
                    let caller =
                        if token.is_empty() { Client::connect(urls).unwrap() } else { client(urls, token) };
                    let first = caller.watch("b", options).unwrap().next().await;
                    let refused = first.err().map(|error| match error.code() {
                        Code::Unauthenticated => 401,
                        Code::Forbidden => 403,
                        _ => panic!("{error}"),
                    });
                    assert_eq!(refused, refusal(allowed, who), "{rpc} by {who:?}");
                    continue;
                }
                let refused = match bed
                    .rpc(token, rpc, &request)
                    .map(|answer| String::from_utf8_lossy(&answer).into_owned())
                {
                    Err(UNAUTHENTICATED) => Some(401),
                    Err(PERMISSION_DENIED) => Some(403),
                    // Batches refuse item by item.
                    Ok(answer) if answer.contains("unauthenticated") => Some(401),
                    Ok(answer) if answer.contains("forbidden") => Some(403),
                    _ => None,
                };
                assert_eq!(refused, refusal(allowed, who), "{rpc} by {who:?}");
            }
            let object = format!("/o/b/{KEY}");
            let routes = [
                ("PUT", &*object, WRITERS),
                ("GET", &object, READERS),
                ("HEAD", &object, READERS),
                ("DELETE", &object, WRITERS),
                ("GET", "/o/b/users/alice/picture?width=64", READERS),
                ("HEAD", "/o/b/users/alice/picture?width=65&format=webp", READERS),
                ("GET", "/o/b?prefix=users/alice/", READERS),
                ("GET", "/o/b?prefix=users/alice", BACKUPS),
                ("GET", "/o/b", BACKUPS),
                ("PUT", "/o/unconfigured/users/alice/file", ADMINS),
                ("GET", "/metrics", OPERATORS),
                ("GET", "/healthz", EVERYBODY),
                ("GET", "/readyz", EVERYBODY),
                ("GET", "/minio/health/live", EVERYBODY),
                ("GET", "/minio/health/ready", EVERYBODY),
                ("GET", "/", EVERYBODY),
                ("GET", "/_console/sign-in.json", EVERYBODY),
            ];
            for (method, path, allowed) in routes {
                let status = bed.ask(token, method, path, &[], b"").status;
                assert_eq!(
                    Some(status).filter(|status| *status >= 300),
                    refusal(allowed, who),
                    "{method} {path} by {who:?}"
                );
            }
            check_tus(&bed, who, token);
            let after =
                bed.admin.get("b", KEY, Default::default()).await.ok().map(|object| object.info.version);
            assert_eq!(
                after == Some(before),
                !WRITERS.contains(&who.rights()),
                "whether {who:?} has changed nothing"
            );
        }
        let log = std::fs::read_to_string(&bed.cluster.nodes[0].options().log).unwrap();
        assert!(log.contains("revoke key") && log.contains("user default:bob"), "{log}");
        for secret in tokens[1..].iter().chain([&bed.files.read("admin.key"), &APP_SECRET.to_owned()]) {
            assert!(!log.contains(&secret[secret.len() - 20..]), "the log has a secret");
        }
    });
}

async fn set_staff_issuer(bed: &Bed) {
    let issuer = Issuer {
        name: "staff".into(),
        url: STAFF_URL.into(),
        audience: "console".into(),
        secret: APP_SECRET.into(),
        ..Default::default()
    };
    let mut options = holdfast::IssuerOptions::default();
    options.admin = vec!["groups=ops".into()];
    options.monitor = vec!["groups=support".into()];
    bed.admin.set_issuer_with(issuer, options).await.unwrap();
}

/// Creates an upload as `who`, and then uses one of alice's. Others who may write the key find no such upload.
fn check_tus(bed: &Bed, who: Who, token: &str) {
    let encoded = |text: &str| base64::Engine::encode(&base64::prelude::BASE64_STANDARD, text);
    let metadata = format!("bucketName {},objectName {}", encoded("b"), encoded("users/alice/resumable"));
    let headers = [
        ("tus-resumable", "1.0.0"),
        ("upload-length", "2"),
        ("upload-offset", "0"),
        ("upload-metadata", &metadata),
        ("content-type", "application/offset+octet-stream"),
    ];
    let refused = |token, method, path: &str| {
        Some(bed.ask(token, method, path, &headers, b"").status).filter(|it| *it >= 300)
    };
    assert_eq!(refused(token, "POST", "/_tus"), refusal(WRITERS, who), "a tus creation by {who:?}");
    let created = bed.ask(&jwt("alice"), "POST", "/_tus", &headers, b"");
    let location = created.header("location").unwrap();
    let path = &location[location.find("/_tus").unwrap()..];
    let expected = refusal(WRITERS, who).or((who != Who::Owner).then_some(404));
    for method in ["HEAD", "PATCH", "DELETE"] {
        assert_eq!(refused(token, method, path), expected, "a tus {method} by {who:?}");
    }
}
