//! What server processes use, as the kernel counts it.

use std::time::Duration;

/// CPU time of all `processes` so far, user and system. The kernel counts in ticks of about 10 ms.
#[cfg(target_os = "linux")]
pub(crate) fn cpu(processes: &[u32]) -> Duration {
    let ticks: u64 = processes.iter().filter_map(|&id| stat(id)).map(|stat| stat.utime + stat.stime).sum();
    Duration::from_secs_f64(ticks as f64 / procfs::ticks_per_second() as f64)
}

/// Bytes that all `processes` have sent to block devices so far, without the file system's journal. 0 where that is unknown.
pub(crate) fn written_bytes(processes: &[u32]) -> u64 {
    let of = |id| {
        let text = std::fs::read_to_string(format!("/proc/{id}/io")).ok()?;
        text.lines().find_map(|line| line.strip_prefix("write_bytes: ")?.parse::<u64>().ok())
    };
    processes.iter().filter_map(of).sum()
}

/// Resident bytes of one process: now, and at most so far.
#[cfg(target_os = "linux")]
pub(crate) fn resident(process: u32) -> Option<(u64, u64)> {
    let status = procfs::process::Process::new(i32::try_from(process).ok()?).ok()?.status().ok()?;
    // The kernel gives kibibytes.
    Some((status.vmrss? * 1024, status.vmhwm? * 1024))
}

#[cfg(target_os = "linux")]
fn stat(process: u32) -> Option<procfs::process::Stat> {
    procfs::process::Process::new(i32::try_from(process).ok()?).ok()?.stat().ok()
}

/// Not known here.
#[cfg(not(target_os = "linux"))]
pub(crate) fn cpu(_processes: &[u32]) -> Duration {
    Duration::ZERO
}

/// Not known here.
#[cfg(not(target_os = "linux"))]
pub(crate) fn resident(_process: u32) -> Option<(u64, u64)> {
    None
}

/// Bytes that have gone over loopback since the machine's start.
#[cfg(target_os = "linux")]
pub(crate) fn loopback_bytes() -> Result<u64, crate::Failure> {
    let devices = procfs::net::dev_status()?;
    Ok(devices.get("lo").ok_or("there is no loopback device")?.recv_bytes)
}

/// Not known here.
#[cfg(not(target_os = "linux"))]
pub(crate) fn loopback_bytes() -> Result<u64, crate::Failure> {
    Err("loopback traffic can be measured only on Linux".into())
}

/// The counters of a block device. They include the file system's journal, and other processes.
pub(crate) struct Device {
    pub(crate) reads: u64,
    pub(crate) written_bytes: u64,
}

/// Of the device that holds `path`, after flushing the page cache's dirty pages.
pub(crate) fn device(path: &std::path::Path) -> Result<Device, crate::Failure> {
    rustix::fs::sync();
    let device = rustix::fs::stat(path)?.st_dev;
    let file = format!("/sys/dev/block/{}:{}/stat", rustix::fs::major(device), rustix::fs::minor(device));
    let text = std::fs::read_to_string(&file)
        .map_err(|error| format!("--data must be on a Linux block device: {file}: {error}"))?;
    let field = |at| {
        Ok::<u64, crate::Failure>(text.split_whitespace().nth(at).ok_or("too few device counters")?.parse()?)
    };
    Ok(Device { reads: field(0)?, written_bytes: field(6)? * 512 })
}
