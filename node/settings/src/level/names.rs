//! The names that each released feature level added to the settings. Never change the list of a released level.

use holdfast_core::feature_level::FeatureLevel;

/// Each row has a field, and names that may occur in its value. A field may have several rows.
/// The contents of a field without a row, such as `claims` or `tags`, are the user's own and are not checked.
type Names = &'static [(&'static str, &'static [&'static str])];

/// The level of every name that no list has.
pub(super) const UNRELEASED: FeatureLevel = FeatureLevel::MERGE;
pub(super) const RELEASED: &[(FeatureLevel, Names)] =
    &[(FeatureLevel::HEADERS, LEVEL_2), (FeatureLevel::USAGE, LEVEL_3), (FeatureLevel::PINS, LEVEL_4)];

/// The release `e7ac530`.
const LEVEL_2: Names = &[
    ("document", &["buckets", "keys", "issuers", "requests"]),
    ("buckets", &["region", "attributes", "config", "created_unix_ms"]),
    ("keys", &["name", "role", "bucket", "prefix", "verbs", "created_unix_ms"]),
    ("issuers", &["url", "audience", "jwks_url", "public_key", "secret", "algorithms"]),
    ("config", &["public_read", "public-read", "cors_origins", "cors-origins"]),
    ("config", &["max_size", "max-size", "types", "quota", "allow"]),
    (
        "allow",
        &["prefix", "verbs", "anonymous", "issuer", "claims", "max_size", "max-size", "types", "quota"],
    ),
    ("verbs", &["read", "list", "create", "replace", "delete"]),
    ("role", &["admin", "monitor", "data"]),
];

/// The release 0.2.0, `f72ff34d`.
const LEVEL_3: Names = &[
    ("document", &["removed", "hooks"]),
    ("keys", &["s3"]),
    ("s3", &["id", "secret"]),
    ("hooks", &["id", "bucket", "url", "filters", "format", "retry_for_s", "disabled", "seeds"]),
    ("filters", &["prefix", "suffix", "kinds", "id"]),
    ("kinds", &["created", "replaced", "deleted", "expired"]),
    ("format", &["holdfast", "s3"]),
    ("seeds", &["current", "previous"]),
    ("config", &["acl", "object_acls", "object-acls", "image_sizes", "image-sizes"]),
    ("config", &["versioning", "trash", "lock", "expire"]),
    ("allow", &["owner"]),
    ("lock", &["mode", "retain"]),
    ("expire", &["id", "enabled", "prefix", "tags", "after", "on", "markers"]),
    ("expire", &["larger_than", "smaller_than", "versions_after", "keep_versions", "uploads_after"]),
    ("expire", &["larger-than", "smaller-than", "versions-after", "keep-versions", "uploads-after"]),
    ("verbs", &["share", "history", "purge"]),
];

/// The release 0.3.0, `82564f5b`.
const LEVEL_4: Names = &[
    ("document", &["backups", "policies", "mirrors", "former_keys"]),
    ("former_keys", &["id", "pseudonyms", "owners"]),
    ("keys", &["expires_unix_ms", "more_scopes", "iam", "data_key"]),
    ("more_scopes", &["bucket", "prefix", "verbs"]),
    ("iam", &["policies", "parent", "policy", "description", "disabled"]),
    ("hooks", &["target"]),
    ("config", &["grants", "website"]),
    ("grants", &["email", "groups"]),
    ("email", &["claim", "verified"]),
    ("website", &["domains", "index", "fallback", "not_found", "not-found"]),
    ("verbs", &["grant"]),
    ("role", &["backup"]),
];
