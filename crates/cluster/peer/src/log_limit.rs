//! Keeps the log readable when something keeps connecting by mistake.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

/// The minimum interval between log lines about one address.
const EVERY: Duration = Duration::from_secs(60);
/// How many addresses are remembered. While there are more, the others get no line.
const ADDRESSES_MAX: usize = 256;

/// When each address last had a line in the log.
#[derive(Debug, Default)]
pub(crate) struct LogLimit(BTreeMap<IpAddr, Duration>);

impl LogLimit {
    /// Whether to write a line about an address now.
    pub(crate) fn allows(&mut self, now: Duration, address: IpAddr) -> bool {
        self.0.retain(|_, at| now < *at + EVERY);
        let is_allowed = self.0.len() < ADDRESSES_MAX && !self.0.contains_key(&address);
        if is_allowed {
            self.0.insert(address, now);
        }
        is_allowed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_address_gets_a_line_a_minute() {
        let mut limit = LogLimit::default();
        let mut allows = |seconds, last: u32| limit.allows(Duration::from_secs(seconds), IpAddr::V4(last.into()));
        assert!(allows(0, 1) && !allows(59, 1) && allows(59, 2) && allows(60, 1) && !allows(61, 2));
        // A caller with many addresses gets no more lines, and takes no more memory.
        assert_eq!((10..1000).filter(|last| allows(61, *last)).count(), ADDRESSES_MAX - 2);
    }
}
