//! Which names are valid. Names of identities end up inside rules, so they must never contain a quote.

/// Whether this can name a policy. It may have one slash, as since Consul 1.16, which reserves `builtin/`.
pub fn is_policy(name: &str) -> bool {
    is_word(&name.replacen('/', "-", 1), 128) && !name.starts_with('/') && !name.starts_with("builtin/")
}

/// Whether this can name a role.
pub fn is_role(name: &str) -> bool {
    is_word(name, 256)
}

/// Whether this can name an auth method.
pub fn is_auth_method(name: &str) -> bool {
    is_word(name, 128)
}

/// Whether a service identity can have this name: lower case, with a letter or digit at each end.
pub fn is_service_identity(name: &str) -> bool {
    is_word(name, 256) && !name.contains(char::is_uppercase) && name.trim_matches(['-', '_']) == name
}

/// Whether a node identity can have this name. The rule is the same as for services.
pub fn is_node_identity(name: &str) -> bool {
    is_service_identity(name)
}

fn is_word(name: &str, bytes_max: usize) -> bool {
    (1..=bytes_max).contains(&name.len())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_'))
}
