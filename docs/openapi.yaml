openapi: 3.1.0
info:
  title: HTTP API
  version: "1"
  license: { name: Apache-2.0, identifier: Apache-2.0 }
  description: >-
    Every node serves these routes on its client port. A secured cluster needs `Authorization: Bearer TOKEN`, except for probes,
    the console, public objects and URLs with a token. Each `GET` also works as `HEAD`.
    The same port serves [gRPC](http.md#grpc), [S3](s3.md) and [MinIO's admin API](minio.md).
    A [website's](websites.md) domain serves only that site, and none of these routes.
servers: [{ url: "http://127.0.0.1:7070" }]
security: [{ bearer: [] }, {}]

paths:
  /o/{bucket}/{key}:
    parameters:
      - &bucket { name: bucket, in: path, required: true, schema: &string { type: string }, description: "1 to 63 of `a-z`, `0-9`, `-` and `.`" }
      - { name: key, in: path, required: true, schema: *string, description: "Up to 1,024 bytes, percent-encoded. It may contain `/`" }
    put:
      operationId: putObject
      summary: Write an object
      description: Each header `x-holdfast-meta-NAME` is stored as user metadata.
      parameters:
        - &required-version { name: version, in: query, schema: *string, description: Requires that this is the current version }
        - &if-match { name: If-Match, in: header, schema: *string, description: "Requires this ETag, or with `*` any object" }
        - { name: If-None-Match, in: header, schema: { type: string, enum: ["*"] }, description: Requires that the key is absent }
        - &op-id { name: x-holdfast-op-id, in: header, schema: *string, description: "A UUIDv7 as 32 hex digits, which makes [retries](http.md#retries) idempotent" }
        - { name: x-holdfast-hash, in: header, schema: *string, description: "The body's BLAKE3 in hex, to verify" }
        - { name: Content-MD5, in: header, schema: *string, description: "The body's MD5 in base64, to verify" }
        - { name: Cache-Control, in: header, schema: *string, description: &stored Stored and served with the object }
        - { name: Content-Disposition, in: header, schema: *string, description: *stored }
        - { name: Content-Encoding, in: header, schema: *string, description: *stored }
        - { name: Content-Language, in: header, schema: *string, description: *stored }
        - { name: Expires, in: header, schema: *string, description: *stored }
      requestBody:
        description: The body is the object. Without `Content-Type`, its type is guessed from the key's extension.
        content: &bytes { "*/*": {} }
      responses:
        "200":
          description: Written
          headers: &written
            ETag: &etag { schema: *string, description: The version in quotes }
            x-holdfast-hash: { schema: *string, description: The body's BLAKE3 in hex }
        "201": { description: "Created, with `If-None-Match: *`", headers: *written }
        "412": &failed
          description: The condition does not hold
          content: &error { application/json: { schema: { $ref: "#/components/schemas/Error" } } }
        default: &other { description: "An [error](http.md#errors)", content: *error }
    get:
      operationId: getObject
      summary: Read an object
      description: With an image option, the response is a [resized picture](images.md), which has no ranges.
      parameters:
        - { name: token, in: query, schema: *string, description: "The token of a [signed URL or share link](sharing.md)" }
        - { name: version, in: query, schema: *string, description: "Serves this version as `immutable`, or 404 after an overwrite" }
        - { name: download, in: query, schema: *string, description: "Serves an attachment with this name, or if empty the key's last segment" }
        - { name: width, in: query, schema: &side { type: integer, minimum: 1, maximum: 4096 }, description: Image width in pixels }
        - { name: height, in: query, schema: *side, description: Image height in pixels }
        - { name: fit, in: query, schema: { type: string, enum: [cover, contain], default: cover }, description: Whether the image is cropped to the box or fits inside it }
        - { name: quality, in: query, schema: { type: integer, minimum: 1, maximum: 100, default: 80 }, description: Image quality of JPEG and WebP }
        - { name: format, in: query, schema: { type: string, enum: [jpeg, png, webp, auto] }, description: Image format. `auto` follows `Accept` }
        - { name: Range, in: header, schema: *string, description: "One range, such as `bytes=0-99`" }
        - { name: If-Range, in: header, schema: *string, description: Ignores `Range` unless the object has this ETag }
        - *if-match
        - { name: If-None-Match, in: header, schema: *string, description: Gives 304 if the object has this ETag }
        - { name: If-Modified-Since, in: header, schema: *string, description: Gives 304 unless the object is newer }
        - { name: If-Unmodified-Since, in: header, schema: *string, description: Gives 412 if the object is newer }
      responses:
        "200": &object { description: The object, headers: { ETag: *etag }, content: *bytes }
        "206": { description: The range, headers: { Content-Range: { schema: *string } }, content: *bytes }
        "304": { description: Not modified }
        "404": &absent { description: There is no such object, content: *error }
        "412": *failed
        "416": { description: The range is outside the object, content: *error }
        default: *other
    delete:
      operationId: deleteObject
      summary: Delete an object
      parameters:
        - *required-version
        - *if-match
        - *op-id
      responses: { "204": { description: Deleted }, "404": *absent, "412": *failed, default: *other }

  /o/{bucket}:
    get:
      operationId: listObjects
      summary: List objects
      description: Keys come in byte order. A page may be empty, so continue until `next_page_token` is null.
      parameters:
        - *bucket
        - { name: prefix, in: query, schema: *string, description: Only keys that start with this }
        - { name: delimiter, in: query, schema: *string, description: Groups keys that contain this after the prefix into `prefixes` }
        - { name: page_size, in: query, schema: { type: integer, minimum: 0 }, description: "Entries per page, clamped to 1,000" }
        - { name: page_token, in: query, schema: *string, description: The previous page's `next_page_token` }
      responses:
        "200": { description: One page, content: { application/json: { schema: { $ref: "#/components/schemas/Listing" } } } }
        default: *other

  /_s/{bucket}/{token}/:
    get:
      operationId: listFolder
      summary: List a folder link
      description: The link must allow listing. Append `NAME/` for a subfolder. A browser's navigation gets [an HTML page](sharing.md#folder-pages).
      security: []
      parameters:
        - *bucket
        - &link { name: token, in: path, required: true, schema: *string, description: "The token of a [folder link](sharing.md#folder-links)" }
        - { name: after, in: query, schema: *string, description: The previous page's `next_after` }
        - { name: download, in: query, schema: *string, description: "Serves [all files as a ZIP archive](sharing.md#download-all) with this name, or if empty the folder's" }
      responses:
        "200":
          description: One page, or the archive
          content: { application/json: { schema: { $ref: "#/components/schemas/Folder" } }, application/zip: {} }
        default: *other

  /_s/{bucket}/{token}/{path}:
    get:
      operationId: getFolderFile
      summary: Read through a folder link
      description: Ranges and conditions work as when you [read an object](#read-an-object). A link with a picture size serves only that variant, and needs no query.
      security: []
      parameters:
        - *bucket
        - *link
        - { name: path, in: path, required: true, schema: *string, description: The key below the folder }
      responses: { "200": *object, "404": *absent, default: *other }

  /_tus:
    options:
      operationId: describeTus
      summary: Discover tus
      description: "Nodes serve [tus 1.0.0](native-apps.md#upload-with-tus), for uploads that resume."
      security: []
      responses:
        "204":
          description: "The protocol's version and extensions, and the largest upload"
          headers: { Tus-Version: &header { schema: *string }, Tus-Extension: *header, Tus-Max-Size: *header }
    post:
      operationId: createUpload
      summary: Create a resumable upload
      description: With `X-HTTP-Method-Override`, a `POST` stands for any other request of tus.
      parameters:
        - &tus { name: Tus-Resumable, in: header, required: true, schema: { type: string, enum: ["1.0.0"] }, description: The protocol's version }
        - { name: Upload-Length, in: header, required: true, schema: &count { type: integer, minimum: 0 }, description: The file's size in bytes }
        - { name: Upload-Metadata, in: header, required: true, schema: *string, description: "`bucketName`, `objectName` and [other names](native-apps.md#metadata), each with its value in base64" }
        - { name: x-upsert, in: header, schema: { type: boolean }, description: Allows the upload to replace an object }
      requestBody:
        description: The body may have the file's first bytes, as `application/offset+octet-stream`.
        content: &chunk { application/offset+octet-stream: {} }
      responses:
        "201": { description: Created, headers: { Location: *header, Upload-Offset: *header } }
        "409": { description: The key exists, content: &cause { text/plain: {} } }
        default: &refused { description: "An [error of tus](native-apps.md#statuses)", content: *cause }

  /_tus/{upload}:
    parameters:
      - { name: upload, in: path, required: true, schema: *string, description: "The rest of the creation's `Location`. It contains `/`" }
    head:
      operationId: describeUpload
      summary: Read an upload's offset
      parameters: [*tus]
      responses:
        "200": { description: The bytes that have arrived, headers: { Upload-Offset: *header, Upload-Length: *header, Upload-Metadata: *header } }
        "404": { description: There is no such upload }
        default: { description: "An [error of tus](native-apps.md#statuses)" }
    patch:
      operationId: appendToUpload
      summary: Continue an upload
      description: The object appears once the offset reaches the length.
      parameters:
        - *tus
        - { name: Upload-Offset, in: header, required: true, schema: *count, description: The bytes that have arrived so far }
      requestBody:
        description: The body has the file's next bytes, as `application/offset+octet-stream`.
        content: *chunk
      responses:
        "204": { description: Stored, headers: { Upload-Offset: *header } }
        "409": { description: The offset is wrong, content: *cause }
        default: *refused
    delete:
      operationId: abortUpload
      summary: Abort an upload
      parameters: [*tus]
      responses: { "204": { description: Aborted }, default: *refused }

  /healthz:
    get:
      summary: Liveness
      security: []
      responses: &live
        "200": { description: The process and its storage work, content: &text { text/plain: {} } }
        "503": { description: The storage has failed }
  /readyz:
    get:
      summary: Readiness
      security: []
      parameters: &quorum
        - { name: quorum, in: query, schema: { type: boolean }, description: Also requires that the node reaches a quorum of most partitions }
      responses: &ready
        "200": { description: "The node has a layout, has created its configured buckets and is not stopping", content: *text }
        "503": { description: Not ready }
  /metrics:
    get:
      summary: Metrics
      responses:
        "200": { description: "[Prometheus metrics](operations.md#monitoring)", content: { application/openmetrics-text: {} } }
        default: *other
  /:
    get:
      summary: Console
      security: []
      responses: { "200": { description: "The [console](console.md)", content: { text/html: {} } } }
  /_console/sign-in.json:
    get:
      summary: The console's identity providers
      security: []
      responses:
        "200":
          description: "The issuers that [the console offers](sign-in.md#administrators-and-the-console)"
          content: { application/json: { schema: { $ref: "#/components/schemas/SignIn" } } }
        "503": { description: The node cannot read the cluster's settings, content: *error }

  /minio/health/live:
    get: { summary: MinIO's liveness, security: [], responses: *live }
  /minio/health/ready:
    get: { summary: MinIO's readiness, security: [], parameters: *quorum, responses: *ready }
  /minio/health/cluster:
    get:
      summary: MinIO's write quorum
      security: []
      parameters: &maintenance
        - { name: maintenance, in: query, schema: { type: boolean }, description: Asks whether this node can be stopped }
      responses: &cluster
        "200": { description: The node is ready and every partition has a quorum, content: *text }
        "412": { description: A quorum without the nodes of this process is not confirmed, content: *text }
        "503": { description: "The node is not ready, or a partition has no quorum" }
  /minio/health/cluster/read:
    get: { summary: MinIO's read quorum, security: [], parameters: *maintenance, responses: *cluster }

components:
  securitySchemes:
    bearer: { type: http, scheme: bearer, description: An access key or a user's token }
  schemas:
    Listing:
      type: object
      required: [objects, prefixes, next_page_token]
      properties:
        objects: { type: array, items: { $ref: "#/components/schemas/ObjectInfo" }, description: In key order }
        prefixes: { type: array, items: *string, description: Each ends with the delimiter }
        next_page_token: &next { type: [string, "null"], description: Null on the last page }
    ObjectInfo:
      type: object
      required: [key, version, size, hash, content_type, metadata, headers, modified_unix_ms]
      properties:
        key: { type: string, description: Includes the prefix }
        version: { type: string, description: The ETag without quotes }
        size: &size { type: integer, description: In bytes }
        hash: { type: string, description: The body's BLAKE3 in hex }
        content_type: &media { type: string, description: The media type }
        metadata: { type: object, additionalProperties: *string, description: User metadata }
        headers: { type: object, additionalProperties: *string, description: Stored headers }
        modified_unix_ms: &modified { type: integer, description: The time of the write }
        owner: { type: string, description: "The object's [owner](security.md#owners)" }
        acl: { type: string, enum: [public-read], description: The ACL that was set through S3 }
    Folder:
      type: object
      required: [files, folders, next_after]
      properties:
        files: { type: array, items: { $ref: "#/components/schemas/File" }, description: In name order }
        folders: { type: array, items: *string, description: Each ends with `/` }
        next_after: *next
    File:
      type: object
      required: [name, size, content_type, modified_unix_ms]
      properties:
        name: { type: string, description: Relative to the listed folder }
        size: *size
        content_type: *media
        modified_unix_ms: *modified
    SignIn:
      type: object
      required: [issuers]
      properties:
        issuers: { type: array, items: { $ref: "#/components/schemas/Issuer" }, description: "The issuers that were set with `--console`" }
    Issuer:
      type: object
      required: [name, url, client_id, scopes]
      properties:
        name: { type: string, description: The issuer's name in rules }
        url: { type: string, description: "The tokens' `iss`" }
        client_id: { type: string, description: The issuer's first audience }
        scopes: { type: string, description: "The scopes that the console asks for, separated by spaces" }
    Error:
      type: object
      required: [code, message]
      properties:
        code: { type: string, description: "One of the [error codes](http.md#errors)" }
        message: { type: string, description: The cause }
        current_version: { type: [string, "null"], description: With `condition-failed`. Null if the key is absent }
        tombstone_version: { type: string, description: "With `not-found`, the version of the deletion" }
        limit: { type: integer, description: With `too-large` and `quota-exceeded` }
        used: { type: integer, description: With `quota-exceeded` }
