//! What a grid reads from outside: descriptors, schemas, and the frames and images of its subsystems.

#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| quorate_grid::hosts::check_bytes(bytes));
