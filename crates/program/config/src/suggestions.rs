//! What may have been meant by an unknown key.

use quorate_base::schema::Field;
use quorate_base::schema::catalog::SERVICE;
use quorate_base::spelling::did_you_mean;
pub use quorate_base::spelling::nearest as nearest_of;

use super::keys;

/// Keys of earlier releases of Consul and of Consul Enterprise that have no equivalent, and what to do about each. They
/// are looked for in blocks, too.
static KNOWN_ELSEWHERE: &[(&str, &str)] = &[
    ("advertise_addrs", "use \"advertise_addr\" and \"ports\""),
    ("check_name", "use \"name\""),
    ("namespace", "only Consul Enterprise has it"),
    ("partition", "only Consul Enterprise has it"),
    ("recursor", "use \"recursors\", a list"),
    ("script", "use \"args\", a list of the program and its arguments"),
];

/// The end of a message about an unknown key of the configuration; empty if nothing is near.
pub(super) fn at_top(path: &str) -> String {
    let lower = path.to_ascii_lowercase();
    if let Some(known) = known_elsewhere(&lower) {
        return known;
    }
    // A key of a group, written with a dot.
    if let Some((group, key)) = lower.rsplit_once('.')
        && keys::find(&lower).is_some()
    {
        return format!("; write {group} {{ {key} = ... }}");
    }
    if SERVICE.iter().filter_map(|field| field.key).any(|key| key.replace('_', "") == lower.replace('_', "")) {
        return "; in a file it belongs in service { }".to_owned();
    }
    let groups = keys::all().filter_map(|key| key.path.rsplit_once('.').map(|(group, _)| group));
    did_you_mean(path, keys::all().map(|key| key.path).chain(groups))
}

/// The end of a message about an unknown key in a block; empty if no known key is similar.
pub(super) fn in_block(block: &str, fields: &[Field], key: &str) -> String {
    let lower = key.to_ascii_lowercase();
    let near = || nearest_of(&lower, fields.iter().filter_map(|field| field.key));
    known_elsewhere(&lower).or_else(|| Some(format!("; did you mean \"{block}.{}\"?", near()?))).unwrap_or_default()
}

fn known_elsewhere(path: &str) -> Option<String> {
    KNOWN_ELSEWHERE.iter().find(|(known, _)| *known == path).map(|(_, hint)| format!("; {hint}"))
}

#[cfg(test)]
mod tests {
    use quorate_base::schema::catalog::CHECK_DEFINITION;

    use super::*;

    #[test]
    fn what_was_meant_is_suggested() {
        for (typed, meant) in [
            ("datcenter", "; did you mean \"datacenter\"?"),
            ("ports.htp", "; did you mean \"ports.http\"?"),
            ("Bind_Adr", "; did you mean \"bind_addr\"?"),
            ("acl.tokens.defalt", "; did you mean \"acl.tokens.default\"?"),
            ("recursor", "; use \"recursors\", a list"),
            ("Name", "; in a file it belongs in service { }"),
            ("something_else_entirely", ""),
        ] {
            assert_eq!(at_top(typed), meant, "{typed}");
        }
        let of_old = in_block("check", CHECK_DEFINITION, "Script");
        assert_eq!(of_old, "; use \"args\", a list of the program and its arguments");
        let near = in_block("checks[1]", CHECK_DEFINITION, "intervall");
        assert_eq!(near, "; did you mean \"checks[1].interval\"?");
    }
}
