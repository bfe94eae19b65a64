//! Compiles the .proto files with protox, so that nobody needs protoc.

use std::path::PathBuf;

use prost::Message as _;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let files = [
        "objects", "chunks", "streams", "cluster", "access", "watch", "usage", "shares", "versions", "hooks",
        "grants", "folders", "search", "peer",
    ]
    .map(|name| format!("proto/holdfast/v1/{name}.proto"));
    for file in &files {
        println!("cargo:rerun-if-changed={file}");
    }
    let descriptors = protox::compile(&files, ["proto"])?;
    let out = PathBuf::from(std::env::var("OUT_DIR")?);
    std::fs::write(out.join("descriptors.bin"), descriptors.encode_to_vec())?;
    let services = descriptors.file.iter().flat_map(|file| &file.service);
    let rpcs = services.flat_map(|service| {
        service.method.iter().map(move |rpc| format!("{}/{}", service.name(), rpc.name()))
    });
    std::fs::write(out.join("rpcs.rs"), format!("&{:?}", rpcs.collect::<Vec<_>>()))?;
    tonic_prost_build::configure()
        .bytes(".")
        .btree_map(".")
        // Rare and large: every peer message would take their size.
        .boxed(".holdfast.v1.Record.versions")
        .boxed(".holdfast.v1.Forward.operation.change")
        .boxed(".holdfast.v1.ReportReply.details")
        .codec_path("crate::codec::BoundedCodec")
        .client_mod_attribute(".", "#[cfg(feature = \"grpc\")]")
        .server_mod_attribute(".", "#[cfg(feature = \"grpc\")]")
        .compile_fds(descriptors)?;
    Ok(())
}
