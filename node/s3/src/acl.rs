//! The canned ACLs, also when they are spelled out as grants. A bucket's is its setting `acl`, and an object's an attribute.

use holdfast_core::access::{Acl, Verb};
use holdfast_core::attribute::Attribute;
use holdfast_core::ids::ObjectName;
use holdfast_core::versions::Edit;
use node_objects::{Head, Operation, PublicEdit};
use s3s::dto::*;
use s3s::{S3Error, S3Result, s3_error};

use super::buckets::{OWNER, owner, settings};
use super::calls::Call;
use super::error::OrS3 as _;
use super::text;

const EVERYBODY: &str = "http://acs.amazonaws.com/groups/global/AllUsers";

pub(crate) async fn get_bucket_acl(call: &Call, input: GetBucketAclInput) -> S3Result<GetBucketAclOutput> {
    Ok(GetBucketAclOutput {
        grants: Some(grants(settings(call, &input.bucket).await?.acl)),
        owner: Some(owner()),
    })
}

pub(crate) async fn put_bucket_acl(call: &Call, input: PutBucketAclInput) -> S3Result<PutBucketAclOutput> {
    let (bucket, acl) = (call.bucket(&input.bucket).await?, asked(call, input.access_control_policy)?);
    if call.backend.options.is_minio && acl != Acl::Private {
        return Err(s3_error!(
            NotImplemented,
            "as on MinIO, only a policy makes a bucket public: use `mc anonymous set`"
        ));
    }
    call.buckets()
        .edit_public(&bucket, &PublicEdit::Acl(acl), None)
        .await
        .or_s3()
        .map(|()| Default::default())
}

pub(crate) async fn get_object_acl(call: &Call, input: GetObjectAclInput) -> S3Result<GetObjectAclOutput> {
    let name = ObjectName::new(&input.bucket, &input.key).or_s3()?;
    call.check_key_for(&name, Verb::Read)?;
    let id = call.version(&name.bucket, input.version_id.as_deref()).await?;
    let is_public = call.head_version(&name, id).await?.is_public()
        && call.buckets().exposure(&name).await.or_s3()?.has_acls;
    let acl = if is_public { Acl::PublicRead } else { Acl::Private };
    Ok(GetObjectAclOutput { grants: Some(grants(acl)), owner: Some(owner()), ..Default::default() })
}

pub(crate) async fn put_object_acl(call: &Call, input: PutObjectAclInput) -> S3Result<PutObjectAclOutput> {
    if !call.is_signed {
        return Err(s3_error!(AccessDenied, "changing an ACL needs a signed request"));
    }
    let name = call.writable(&input.bucket, &input.key).await?;
    call.check_key_for(&name, Verb::Replace)?;
    let (id, acl) = (
        call.version(&name.bucket, input.version_id.as_deref()).await?,
        asked(call, input.access_control_policy)?,
    );
    if id.is_some() && acl != Acl::Private {
        return Err(s3_error!(
            NotImplemented,
            "only a key's current object can be public: leave out the version id"
        ));
    }
    let is_public = is_stored(call, &name, acl).await?;
    if call.head_version(&name, id).await?.is_public() != is_public {
        call.versions()
            .edit(&Operation::new(name), id, &Edit { is_public: Some(is_public), ..Edit::default() })
            .await
            .or_s3()?;
    }
    Ok(Default::default())
}

/// Whether a new object gets the attribute.
pub(crate) async fn of_new(call: &Call, name: &ObjectName) -> S3Result<bool> {
    is_stored(call, name, canned(call)?.unwrap_or_default()).await
}

pub(crate) fn with_acl(mut head: Head, is_public: bool) -> Head {
    Attribute::ACL.set(&mut head.headers, is_public.then_some(Acl::PublicRead.name()));
    head
}

/// The request's `x-amz-acl`.
pub(crate) fn canned(call: &Call) -> S3Result<Option<Acl>> {
    match text(&call.headers, "x-amz-acl") {
        None | Some("") => Ok(None),
        Some("bucket-owner-full-control" | "bucket-owner-read") => Ok(Some(Acl::Private)),
        Some(name) => name.parse().map(Some).map_err(|_| unsupported()),
    }
}

pub(crate) fn unsupported() -> S3Error {
    s3_error!(
        AccessControlListNotSupported,
        "the only ACLs are private, public-read and public-read-write: grant other access with `holdfast key`"
    )
}

/// Errors if the object would not be as public as asked, unless the node acts as MinIO. `WRITE` means nothing on an object.
async fn is_stored(call: &Call, name: &ObjectName, acl: Acl) -> S3Result<bool> {
    if acl == Acl::Private {
        return Ok(false);
    }
    let exposure = call.buckets().exposure(name).await.or_s3()?;
    if !exposure.has_acls && call.backend.options.is_minio {
        return Ok(false);
    }
    if !exposure.has_acls && !exposure.is_public {
        let remedy = "make it public with a policy, or set object_acls = true in the bucket's settings";
        return Err(s3_error!(
            AccessControlListNotSupported,
            "this key is private, and its bucket ignores ACLs: {remedy}"
        ));
    }
    // A rule for an anonymous inbox must not let anybody publish files.
    if !(call.is_signed
        && call.has_key_for(name, &[Verb::Create, Verb::Replace])
        && call.may("PutObjectAcl", &name.bucket, name.key.as_str()))
        && exposure.of_bucket != Acl::PublicReadWrite
    {
        return exposure.is_public.then_some(false).ok_or_else(|| {
            s3_error!(AccessDenied, "a public ACL needs a signed request, by a key for this object")
        });
    }
    Ok(exposure.has_acls)
}

fn asked(call: &Call, document: Option<AccessControlPolicy>) -> S3Result<Acl> {
    let grants = match (canned(call)?, document) {
        (Some(acl), None) => return Ok(acl),
        (None, Some(document)) => document.grants.unwrap_or_default(),
        _ => return Err(s3_error!(InvalidRequest, "give either x-amz-acl or an AccessControlPolicy")),
    };
    let (mut reads, mut writes) = (false, false);
    for Grant { grantee, permission } in &grants {
        let grantee = grantee.as_ref().and_then(|it| it.uri.as_deref().or(it.id.as_deref()));
        match (grantee, permission.as_ref().map(Permission::as_str)) {
            (Some(OWNER), _) => {}
            (Some(EVERYBODY), Some(Permission::READ)) => reads = true,
            (Some(EVERYBODY), Some(Permission::WRITE)) => writes = true,
            _ => return Err(unsupported()),
        }
    }
    match (reads, writes) {
        (false, false) => Ok(Acl::Private),
        (true, false) => Ok(Acl::PublicRead),
        (true, true) => Ok(Acl::PublicReadWrite),
        (false, true) => Err(unsupported()),
    }
}

fn grants(acl: Acl) -> Vec<Grant> {
    let grant = |permission, kind, Owner { display_name, id }, uri| Grant {
        grantee: Some(Grantee { display_name, id, email_address: None, uri, type_: Type::from_static(kind) }),
        permission: Some(Permission::from_static(permission)),
    };
    let public: &[_] = match acl {
        Acl::Private => &[],
        Acl::PublicRead => &[Permission::READ],
        Acl::PublicReadWrite => &[Permission::READ, Permission::WRITE],
    };
    let public = public
        .iter()
        .map(|permission| grant(*permission, Type::GROUP, Owner::default(), Some(EVERYBODY.to_owned())));
    public.chain([grant(Permission::FULL_CONTROL, Type::CANONICAL_USER, owner(), None)]).collect()
}
