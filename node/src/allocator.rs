//! Makes the C library's allocator return large blocks to the system.
//!
//! By default, glibc raises its thresholds to the largest block that has been freed. After one
//! password hash, each of its arenas would retain tens of megabytes.
#![allow(unsafe_code, reason = "no library that the server uses wraps `mallopt`")]

/// Fixes the thresholds. It must be called before a second thread is started.
pub(crate) fn configure() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    {
        use nix::libc::{M_MMAP_THRESHOLD, M_TRIM_THRESHOLD, mallopt};

        // SAFETY: `mallopt` takes no pointers, and no other thread is allocating.
        unsafe {
            mallopt(M_MMAP_THRESHOLD, 1 << 20);
            mallopt(M_TRIM_THRESHOLD, 2 << 20);
        }
    }
}

#[cfg(test)]
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod tests {
    use std::{fs, hint::black_box};

    fn anonymous_kib() -> u64 {
        let status = fs::read_to_string("/proc/self/status").unwrap();
        let line = status.lines().find(|line| line.starts_with("RssAnon:")).unwrap();
        line.split_whitespace().nth(1).unwrap().parse().unwrap()
    }

    #[test]
    fn large_blocks_return_to_the_system_also_after_the_first() {
        super::configure();
        let before = anonymous_kib();
        for _ in 0..3 {
            black_box(vec![1_u8; 19 << 20]);
        }
        assert!(anonymous_kib() < before + 8 * 1024);
    }
}
