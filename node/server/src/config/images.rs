//! The settings for image resizing, resolved and checked.

use holdfast_core::memory::Memory;
use node_objects::ImageSettings;

use super::check::{ConfigError, in_range, wrong};
use super::input::SettingsInput;

pub(super) fn check(input: &SettingsInput, memory: Memory) -> Result<ImageSettings, ConfigError> {
    // The other half keeps requests fast while a backlog is resized.
    let processors = std::thread::available_parallelism().map_or(1, usize::from);
    let workers =
        in_range("image-workers", input.image_workers, (processors / 2).clamp(1, 8) as u32, 1..=64)?;
    let cache_bytes = input
        .image_cache
        .map_or(memory.scale(16 << 20, ImageSettings::default().cache_bytes) as u64, |count| count.0);
    if !(1 << 20..=256 << 30).contains(&cache_bytes) {
        return Err(wrong(format!("image-cache is {cache_bytes} bytes: it must be 1Mi to 256Gi")));
    }
    Ok(ImageSettings { workers: workers as usize, cache_bytes: cache_bytes as usize })
}
