//! A new RPC reaches the metrics and every client, or this file says why not.

use std::process::Command;

use holdfast_proto::RPCS;
use holdfast_tests::place::{node_binary, repository};

use crate::scene::{ask, one_node};

const INTERNAL: &str = "-a step of other calls";
const FOR_GRPC: &str = "-for programs without a Holdfast library; Chunks resumes and fails over";
const FOR_BACKUPS: &str = "-for backups, which only the CLI makes";

/// Each RPC with its method in the npm package, its method in the Rust client and its command. A `-` begins a reason.
#[rustfmt::skip]
const CLIENTS: &[[&str; 4]] = &[
    ["Objects/Put", "put", "put", "put"],
    ["Objects/Get", "get", "get", "get"],
    ["Objects/Head", "head", "head", "stat"],
    ["Objects/Delete", "delete", "delete", "rm"],
    ["Objects/Copy", "copy", "copy_between", "cp"],
    ["Objects/Rename", "rename", "rename_between", "mv"],
    ["Objects/List", "list", "list", "ls"],
    ["Objects/Outcome", "outcome", "outcome", "outcome"],
    ["Objects/PutMany", "putMany", "put_many", "put"],
    ["Objects/GetMany", "getMany", "get_many", "get"],
    ["Metadata/Replace", "setMetadata", "set_metadata", "set-metadata"],
    ["Chunks/Begin", INTERNAL, INTERNAL, INTERNAL],
    ["Chunks/Write", INTERNAL, INTERNAL, INTERNAL],
    ["Chunks/List", INTERNAL, INTERNAL, INTERNAL],
    ["Chunks/Complete", INTERNAL, INTERNAL, INTERNAL],
    ["Chunks/Abort", INTERNAL, INTERNAL, INTERNAL],
    ["Chunks/Read", INTERNAL, INTERNAL, INTERNAL],
    ["Streams/Put", FOR_GRPC, FOR_GRPC, FOR_GRPC],
    ["Streams/Get", FOR_GRPC, FOR_GRPC, FOR_GRPC],
    ["Watch/Watch", "watch", "watch", "watch"],
    ["Usage/Get", "usage", "usage", "du"],
    ["Usage/ListUploads", "listUploads", "unfinished_uploads", "upload list"],
    ["Usage/AbortUpload", "abortUpload", "abort_upload", "upload abort"],
    ["Cluster/Topology", INTERNAL, INTERNAL, INTERNAL],
    ["Cluster/Status", "status", "cluster_status", "cluster status"],
    ["Cluster/ChangeLayout", "applyLayout", "change_layout", "cluster apply"],
    ["Cluster/Scrub", "scrub", "scrub", "cluster scrub"],
    ["Access/ListBuckets", "list", "buckets", "bucket list"],
    ["Access/PutBucket", "configure", "put_bucket", "bucket set"],
    ["Access/DeleteBucket", "delete", "delete_bucket", "bucket delete"],
    ["Access/CreateKey", "createKey", "create_key", "key create"],
    ["Access/ImportKey", "importKey", "import_key", "key create"],
    ["Access/ListKeys", "listKeys", "keys", "key list"],
    ["Access/RevokeKey", "revokeKey", "revoke_key", "key revoke"],
    ["Access/PutIssuer", "setIssuer", "set_issuer", "issuer set"],
    ["Access/ListIssuers", "listIssuers", "issuers", "issuer list"],
    ["Access/DeleteIssuer", "deleteIssuer", "delete_issuer", "issuer delete"],
    ["Access/ExportSettings", FOR_BACKUPS, "export_settings", "backup"],
    ["Access/ImportSettings", FOR_BACKUPS, "import_settings", "restore"],
    ["Access/RecordBackup", FOR_BACKUPS, "record_backup", "backup"],
    ["Access/Explain", "explain", "explain", "explain"],
    ["Access/Sign", "signedUrl", "sign", "sign"],
    ["Access/CreateSigner", "signer", "signer", "-for programs that show many objects; `sign` makes one URL"],
    ["Shares/Create", "create", "share", "share create"],
    ["Shares/List", "list", "shares", "share list"],
    ["Shares/Revoke", "revoke", "revoke_share", "share revoke"],
    ["Shares/CreateFolder", "createFolder", "share_folder", "share folder"],
    ["Shares/ListAll", "listAll", "all_shares", "share list"],
["Shares/CreateResizedFolder", "createFolder", "share_folder", "share folder"],
["Shares/Export", FOR_BACKUPS, "export_shares", "backup"],
["Shares/Import", FOR_BACKUPS, "import_shares", "restore"],
["Folders/Unshare", "deletePrefix", "unshare", "rm"],
["Folders/Rename", "renamePrefix", "rename_prefix", "mv"],
["Grants/SetRole", "setRole", "set_grant_role", "grant set-role"],
    ["Grants/Create", "invite", "grant", "grant create"],
    ["Grants/Accept", "accept", "accept_grant", "grant accept"],
    ["Grants/List", "list", "grants", "grant list"],
    ["Grants/Received", "received", "received_grants", "grant list"],
    ["Grants/Revoke", "revoke", "revoke_grant", "grant revoke"],
    ["Grants/WhoAmI", "whoami", "whoami", "whoami"],
    ["Grants/Explain", "explain", "explain_grant", "explain"],
    ["Grants/Export", FOR_BACKUPS, "export_grants", "backup"],
    ["Grants/Import", FOR_BACKUPS, "import_grants", "restore"],
    ["Search/Find", "find", "find", "find"],
    ["Versions/List", "listAll", "versions_under", "versions list"],
    ["Versions/ListTrash", "list", "trash", "trash list"],
    ["Versions/Get", "get", "get_version", "get"],
    ["Versions/Restore", "restore", "restore_version", "versions restore"],
    ["Versions/Undelete", "undelete", "undelete", "trash undelete"],
    ["Versions/Purge", "purge", "purge", "versions purge"],
    ["Versions/SetLock", "setLock", "set_lock", "versions lock"],
    ["Versions/Rewind", "rewind", "rewind", "rewind"],
    ["Versions/Expire", "expire", "expire", "expire"],
    ["Hooks/Put", "setHook", "set_hook", "hook set"],
    ["Hooks/List", "listHooks", "hooks", "hook list"],
    ["Hooks/Delete", "deleteHook", "delete_hook", "hook delete"],
    ["Hooks/Secret", "hookSecret", "hook_secret", "hook secret"],
    ["Hooks/Test", "testHook", "test_hook", "hook test"],
    ["Hooks/ListDeliveries", "listDeliveries", "deliveries", "hook deliveries"],
    ["Hooks/Replay", "replayDeliveries", "replay_deliveries", "hook replay"],
    ["Hooks/Discard", "discardDeliveries", "discard_deliveries", "hook discard"],
];

fn sources(paths: impl IntoIterator<Item = std::path::PathBuf>) -> String {
    paths.into_iter().map(|path| std::fs::read_to_string(path).unwrap()).collect()
}

#[test]
fn every_rpc_is_in_every_client() {
    let npm = sources(
        [
            "store.ts",
            "access-types.ts",
            "grant-types.ts",
            "folders/rename.ts",
            "url-types.ts",
            "version-types.ts",
            "admin/admin.ts",
        ]
        .map(|file| repository().join("client-wasm/js/src").join(file)),
    );
    let files = ["client/src", "client/src/versions"]
        .into_iter()
        .flat_map(|folder| repository().join(folder).read_dir().unwrap());
    let rust = sources(files.map(|file| file.unwrap().path()).filter(|path| path.is_file()));
    let binary = node_binary().unwrap();
    assert_eq!(CLIENTS.len(), RPCS.len(), "CLIENTS needs one row for each RPC");
    for rpc in RPCS {
        let [_, js, method, command] =
            CLIENTS.iter().find(|row| row[0] == *rpc).unwrap_or_else(|| panic!("{rpc} has no row"));
        let has = |source: &str, begins: &[&str], name: &str| {
            name.starts_with('-')
                || begins.iter().any(|begin| {
                    ['(', '<'].iter().any(|next| source.contains(&format!("{begin}{name}{next}")))
                })
        };
        assert!(
            has(&npm, &["\n  ", "\n  async ", "export async function "], js),
            "{rpc}: the npm package has no {js}"
        );
        assert!(has(&rust, &["pub fn ", "pub async fn "], method), "{rpc}: the Rust client has no {method}");
        let has_help = || {
            Command::new(&binary).args(command.split(' ')).arg("--help").output().unwrap().status.success()
        };
        assert!(command.starts_with('-') || has_help(), "{rpc}: the CLI has no {command}");
    }
}

#[test]
fn every_rpc_has_a_metric_label() {
    let cluster = one_node();
    let node = &cluster.nodes[0];
    for rpc in RPCS {
        let label =
            format!("holdfast_requests_total{{method=\"{}\",", rpc.strip_prefix("Objects/").unwrap_or(rpc));
        let count = || -> u64 {
            let metrics = ask(node, "GET", "/metrics", &[], &[]).text();
            metrics
                .lines()
                .filter_map(|line| line.strip_prefix(&label)?.split(' ').nth(1)?.parse::<u64>().ok())
                .sum()
        };
        let before = count();
        // A message that cannot be decoded, so that no call has an effect.
        ask(
            node,
            "POST",
            &format!("/holdfast.v1.{rpc}"),
            &[("content-type", "application/grpc-web+proto")],
            &[0, 0, 0, 0, 1, 0xff],
        );
        assert_eq!(count(), before + 1, "{rpc}");
    }
}
