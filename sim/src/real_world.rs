//! The real world is out of bounds for a simulation: a thread, the machine's clock, its randomness, its files and its
//! network. What [`crate::hooks`] cannot answer, because it goes past the C library, ends the run.

#[cfg(target_os = "linux")]
use {
    crate::hooks,
    seccompiler::{BpfProgram, SeccompAction, SeccompFilter, TargetArch, apply_filter},
    std::collections::BTreeMap,
};

/// What a run that asked for one of these has done, for its verdict.
pub(crate) const ASKED: &str =
    "it used a thread, or asked the machine for its clock, randomness, a file or a socket";

/// From here on this thread may not ask the machine for anything of which the seed knows nothing: the kernel ends the
/// process with SIGSYS. Where the kernel knows no filters, the comparison of traces is what is left.
#[cfg(target_os = "linux")]
pub fn forbid() {
    // The C library opens files for purposes of its own, such as how much memory there is: only its callers may not.
    hooks::forbid_files();
    hooks::answer_trapped_getrandom();
    filter([libc::SYS_getrandom].into_iter(), SeccompAction::Trap);
    filter(forbidden(), SeccompAction::KillProcess);
}

/// Panics: without the overrides and filters, a run would not be deterministic.
#[cfg(not(target_os = "linux"))]
pub fn forbid() {
    panic!("the full simulator needs Linux; sim::hosts runs on this system");
}

#[cfg(target_os = "linux")]
fn filter(calls: impl Iterator<Item = i64>, action: SeccompAction) {
    let architecture = std::env::consts::ARCH;
    let Ok(target) = TargetArch::try_from(architecture) else { return };
    let rules: BTreeMap<i64, Vec<_>> = calls.map(|call| (call, Vec::new())).collect();
    let filter = SeccompFilter::new(rules, SeccompAction::Allow, action, target);
    let program: BpfProgram =
        filter.and_then(TryInto::try_into).expect("a list of system calls makes a filter");
    // A kernel without filters, or inside one that forbids them.
    let _ = apply_filter(&program);
}

#[cfg(target_os = "linux")]
fn forbidden() -> impl Iterator<Item = i64> {
    let everywhere = [
        libc::SYS_clone,
        libc::SYS_clone3,
        libc::SYS_execve,
        libc::SYS_clock_gettime,
        libc::SYS_gettimeofday,
        libc::SYS_clock_nanosleep,
        libc::SYS_nanosleep,
        libc::SYS_timerfd_create,
        libc::SYS_socket,
        libc::SYS_connect,
        libc::SYS_accept4,
    ];
    #[cfg(target_arch = "x86_64")]
    let more = [libc::SYS_fork, libc::SYS_vfork, libc::SYS_time];
    #[cfg(not(target_arch = "x86_64"))]
    let more = [];
    everywhere.into_iter().chain(more)
}
