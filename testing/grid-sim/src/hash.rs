//! A hash that depends on the order of its numbers.

pub(crate) fn mix(state: &mut u64, number: u64) -> u64 {
    *state = state.wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(7) ^ number;
    *state
}
