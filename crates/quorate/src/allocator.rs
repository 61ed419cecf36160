//! The allocator: mimalloc, configured to keep an idle server small.
//!
//! By default mimalloc asks the kernel for huge pages. The first few small objects of each size then touch 2 MiB, and
//! an idle server takes 20 MB instead of 7. So it is built without them (the feature `no_thp`), and the process
//! declines them where the machine hands them to everyone. Freed pages go back to the kernel after 10 ms instead of a
//! second. Otherwise the memory that ten thousand clients use when they connect, 2 kB each, is kept until something
//! else is freed. With a million keys, writes are still a quarter faster than with the system's allocator.

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// How long freed pages are kept for the next use, in milliseconds: mimalloc's own choice before its version 3.
const PURGE_DELAY_MS: std::ffi::c_long = 10;

/// Makes the allocator release freed pages promptly, and disables huge pages for the whole process. Call this first.
pub(crate) fn keep_small() {
    #[allow(unsafe_code, reason = "a setter of a C library; called before there is a second thread, as it asks for")]
    unsafe {
        libmimalloc_sys::mi_option_set(libmimalloc_sys::mi_option_purge_delay, PURGE_DELAY_MS);
    }
    // The server still works if the kernel does not support this call.
    let _ = rustix::thread::disable_transparent_huge_pages(true);
}
