//! The entry point of both binaries, `node` and `holdfast`, and their allocator.

#[cfg(feature = "jemalloc")]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// Chunks come from one arena, whichever thread asks (`docs/decisions/allocator.md`). It is set here because
/// `cargo install --git` ignores `.cargo/config.toml`.
#[cfg(feature = "jemalloc")]
#[allow(unsafe_code, reason = "jemalloc reads this symbol as a pointer to a C string")]
#[unsafe(export_name = "_rjem_malloc_conf")]
static ALLOCATOR_OPTIONS: &[u8; 26] = b"oversize_threshold:524288\0";

fn main() -> std::process::ExitCode {
    node::program::main(env!("CARGO_BIN_NAME"))
}
