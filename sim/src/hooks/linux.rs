//! The overrides of C library functions, which need Linux's system calls.

#![allow(
    unsafe_code,
    reason = "overriding C functions: the memory they are given is described by their contract"
)]

use std::cell::Cell;
use std::ffi::{c_char, c_int, c_long, c_uint, c_void};
use std::hint::black_box;
use std::time::Duration;

use super::{EPOCH_UNIX_S, HOOKED, NOW, entered};

/// Where the simulated monotonic clock begins. Not zero: programs may subtract from it.
const MONOTONIC_START_S: u64 = 1_000_000;

thread_local! {
    static FILES_FORBIDDEN: Cell<bool> = const { Cell::new(false) };
}

/// From here on the process ends with SIGSYS when this thread opens a file.
pub(crate) fn forbid_files() {
    black_box(open64 as *const ());
    FILES_FORBIDDEN.set(true);
}

/// The run is over, and there is a file to be written.
#[cfg(profiled)]
pub(crate) fn allow_files() {
    FILES_FORBIDDEN.set(false);
}

/// Processor time of this thread, which is real also where the clocks are simulated.
pub fn real_now() -> Duration {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: the time is written to a local.
    unsafe { libc::syscall(libc::SYS_clock_gettime, libc::CLOCK_THREAD_CPUTIME_ID, &raw mut time) };
    let seconds = u64::try_from(time.tv_sec).unwrap_or(0);
    Duration::new(seconds, u32::try_from(time.tv_nsec).unwrap_or(0))
}

/// Overrides the C library's `getrandom`.
///
/// # Safety
///
/// As `getrandom(2)`: `buffer` must be valid for writes of `len` bytes.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn getrandom(buffer: *mut c_void, len: usize, flags: c_uint) -> isize {
    // A thread that is being torn down has no hooks any more.
    let hooked = HOOKED.try_with(Cell::get).unwrap_or(None);
    let Some(mut hooked) = hooked else {
        // SAFETY: the caller's promise is passed on.
        let written: c_long = unsafe { libc::syscall(libc::SYS_getrandom, buffer, len, flags) };
        return isize::try_from(written).unwrap_or(-1);
    };
    if len > 0 {
        // SAFETY: the caller promises `len` writable bytes.
        hooked.random.fill(unsafe { std::slice::from_raw_parts_mut(buffer.cast::<u8>(), len) });
    }
    hooked.draws += 1;
    HOOKED.set(Some(hooked));
    isize::try_from(len).unwrap_or(isize::MAX)
}

/// `ring` makes the `getrandom` system call itself. Seccomp traps it, and this answers from the seed.
pub(crate) fn answer_trapped_getrandom() {
    /// `si_code` of a trapped system call.
    const SYS_SECCOMP: c_int = 1;
    unsafe extern "C" fn on_sigsys(_: c_int, info: *mut libc::siginfo_t, context: *mut libc::ucontext_t) {
        // SAFETY: the kernel passes valid pointers, and the registers hold the arguments of `getrandom(2)`.
        unsafe {
            if (*info).si_code != SYS_SECCOMP || !entered() {
                libc::signal(libc::SIGSYS, libc::SIG_DFL);
                libc::raise(libc::SIGSYS);
                return;
            }
            #[cfg(target_arch = "x86_64")]
            let (registers, [buffer, len, result]) = (
                &mut (*context).uc_mcontext.gregs,
                [libc::REG_RDI, libc::REG_RSI, libc::REG_RAX].map(|at| at as usize),
            );
            #[cfg(target_arch = "aarch64")]
            let (registers, [buffer, len, result]) = (&mut (*context).uc_mcontext.regs, [0, 1, 0]);
            getrandom(registers[buffer] as *mut c_void, registers[len] as usize, 0);
            registers[result] = registers[len];
        }
    }
    // SAFETY: all zeros is a valid `sigaction`, and the handler has the signature that `SA_SIGINFO` calls for.
    unsafe {
        let mut action: libc::sigaction = std::mem::zeroed();
        (action.sa_sigaction, action.sa_flags) = (on_sigsys as *const () as usize, libc::SA_SIGINFO);
        libc::sigaction(libc::SIGSYS, &raw const action, std::ptr::null_mut());
    }
}

/// Overrides the C library's `clock_gettime`.
///
/// # Safety
///
/// As `clock_gettime(3)`: `time` must be valid for a write.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn clock_gettime(clock: libc::clockid_t, time: *mut libc::timespec) -> c_int {
    let hooked = HOOKED.try_with(Cell::get).unwrap_or(None);
    if hooked.is_none() {
        // SAFETY: the caller's promise is passed on.
        let result: c_long = unsafe { libc::syscall(libc::SYS_clock_gettime, clock, time) };
        return c_int::try_from(result).unwrap_or(-1);
    }
    let wall = matches!(clock, libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE);
    let start = Duration::from_secs(if wall { EPOCH_UNIX_S } else { MONOTONIC_START_S });
    let now = start + NOW.get();
    let seconds = libc::time_t::try_from(now.as_secs()).unwrap_or(libc::time_t::MAX);
    let value = libc::timespec { tv_sec: seconds, tv_nsec: c_long::from(now.subsec_nanos().cast_signed()) };
    // SAFETY: the caller promises a writable `timespec`.
    unsafe { time.write(value) };
    0
}

/// Overrides the C library's `open64`, which the standard library calls.
///
/// # Safety
///
/// As `open(2)`: `path` must be a C string.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn open64(path: *const c_char, flags: c_int, mode: c_uint) -> c_int {
    if FILES_FORBIDDEN.try_with(Cell::get).unwrap_or(false) {
        // SAFETY: has no preconditions.
        unsafe { libc::raise(libc::SIGSYS) };
    }
    // SAFETY: the caller's promise is passed on.
    let opened: c_long = unsafe { libc::syscall(libc::SYS_openat, libc::AT_FDCWD, path, flags, mode) };
    c_int::try_from(opened).unwrap_or(-1)
}
