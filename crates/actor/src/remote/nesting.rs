//! Measures how deeply MessagePack nests, without recursion. rmp-serde's own limit does not count enums, so a small
//! message for a recursive enum could overflow the stack.

/// How deeply MessagePack from another node may nest. Each level takes stack. serde_json has the same limit.
const DEPTH_MAX: usize = 128;

/// Refuses a value that nests too deeply. Other faults are left to the decoder, which stops where this does.
pub(super) fn check(mut bytes: &[u8]) -> Result<(), String> {
    // How many values are still to come at each level. Level 0 is the whole value.
    let (mut left, mut depth) = ([0; DEPTH_MAX + 1], 0);
    left[0] = 1;
    while let Some(children) = skip_head(&mut bytes) {
        left[depth] -= 1;
        if children > 0 {
            depth += 1;
            *left.get_mut(depth).ok_or_else(|| format!("it nests more than {DEPTH_MAX} levels deep"))? = children;
        }
        let Some(unfinished) = left[..=depth].iter().rposition(|count| *count > 0) else { break };
        depth = unfinished;
    }
    Ok(())
}

/// Skips a value, except for the values in it, and returns how many those are. `None` if the bytes end first.
fn skip_head(bytes: &mut &[u8]) -> Option<u64> {
    let marker = *bytes.split_off_first()?;
    let mut length = |width: usize| {
        bytes.split_off(..width).map(|digits| digits.iter().fold(0, |sum, digit| (sum << 8) | u64::from(*digit)))
    };
    let (data, children) = match marker {
        0x00..=0x7f | 0xc0..=0xc3 | 0xe0..=0xff => (0, 0),
        // Maps and arrays.
        0x80..=0x8f => (0, 2 * u64::from(marker & 0x0f)),
        0xde..=0xdf => (0, 2 * length(2 << (marker - 0xde))?),
        0x90..=0x9f => (0, u64::from(marker & 0x0f)),
        0xdc..=0xdd => (0, length(2 << (marker - 0xdc))?),
        // Strings and bytes.
        0xa0..=0xbf => (u64::from(marker & 0x1f), 0),
        0xd9..=0xdb => (length(1 << (marker - 0xd9))?, 0),
        0xc4..=0xc6 => (length(1 << (marker - 0xc4))?, 0),
        // Extensions, which have one byte for their type.
        0xc7..=0xc9 => (1 + length(1 << (marker - 0xc7))?, 0),
        0xd4..=0xd8 => (1 + (1 << (marker - 0xd4)), 0),
        // Floats and integers.
        0xca..=0xcb => (4 << (marker - 0xca), 0),
        0xcc..=0xd3 => (1 << (marker & 0x03), 0),
    };
    *bytes = bytes.get(usize::try_from(data).ok()?..)?;
    Some(children)
}
