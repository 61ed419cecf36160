//! Recognises types that are known to read what they write, so that they need not be read back.
//!
//! Rust has no specialisation, so this goes by the type's name. The name of any other type has the path of its crate.
//! If a compiler spells a name differently, that type is read back, which only costs time.

const PRIMITIVES: [&str; 17] = [
    "bool", "char", "str", "f32", "f64", "i8", "i16", "i32", "i64", "i128", "isize", "u8", "u16", "u32", "u64", "u128",
    "usize",
];

const PATHS: [&str; 12] = [
    "alloc::boxed::Box",
    "alloc::collections::",
    "alloc::string::String",
    "alloc::sync::Arc",
    "alloc::vec::Vec",
    "bytes::bytes::Bytes",
    "core::option::Option",
    "core::result::Result",
    "core::time::Duration",
    "quorate_grid::state_map::StateMap",
    "std::collections::",
    "std::hash::",
];

pub(super) fn is_standard(type_name: &str) -> bool {
    let is_known = |word: &str| {
        word.bytes().all(|byte| byte.is_ascii_digit())
            || PRIMITIVES.contains(&word)
            || PATHS.iter().any(|path| word.starts_with(path))
    };
    type_name.split(['<', '>', '(', ')', '[', ']', ',', ';', ' ']).all(is_known)
}

#[cfg(test)]
mod tests {
    use std::any::type_name;
    use std::collections::{BTreeSet, HashMap};

    use super::is_standard;

    #[test]
    fn a_type_is_standard_only_if_all_its_parts_are() {
        struct Own;
        assert!(is_standard(type_name::<HashMap<String, (u64, [f32; 3], Vec<Option<BTreeSet<()>>>)>>()));
        assert!(!is_standard(type_name::<HashMap<String, (u64, Own)>>()));
        assert!(!is_standard(type_name::<std::net::SocketAddr>()));
    }
}
