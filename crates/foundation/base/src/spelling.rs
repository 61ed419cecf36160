//! Finds the name that somebody meant to type.

/// A typo changes at most one in this many characters of a name.
const CHARACTERS_PER_TYPO: usize = 3;

/// The known name that is closest to an unknown one, if it is close enough to suggest a typo. Capitals, dashes and
/// underscores make no difference.
pub fn nearest<'a>(name: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let typed = letters(name);
    let near = known.into_iter().filter_map(|known| {
        let meant = letters(known);
        let typos_max = meant.len() / CHARACTERS_PER_TYPO;
        // This also bounds the work for a very long name.
        if typed.len().abs_diff(meant.len()) > typos_max {
            return None;
        }
        let typos = strsim::osa_distance(&typed, &meant);
        (typos <= typos_max).then_some((typos, known))
    });
    near.min().map(|(_, known)| known)
}

/// The end of a message about an unknown name: `; did you mean "NAME"?`, or nothing if no known name is close.
pub fn did_you_mean<'a>(name: &str, known: impl IntoIterator<Item = &'a str>) -> String {
    nearest(name, known).map(|near| format!("; did you mean {near:?}?")).unwrap_or_default()
}

fn letters(name: &str) -> String {
    name.chars().filter(|character| !matches!(character, '-' | '_')).map(|letter| letter.to_ascii_lowercase()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_typo_finds_its_name_and_a_different_word_does_not() {
        let known = ["cas", "acquire", "dry-run", "TTL", "dc"];
        for (typed, meant) in [
            ("cass", Some("cas")),
            ("CAS", Some("cas")),
            ("aquire", Some("acquire")),
            ("acqiure", Some("acquire")),
            ("dryRun", Some("dry-run")),
            ("TLL", Some("TTL")),
            ("DC", Some("dc")),
            ("id", None),
            ("release", None),
            ("", None),
        ] {
            assert_eq!(nearest(typed, known), meant, "{typed}");
        }
        assert_eq!(did_you_mean("cass", known), r#"; did you mean "cas"?"#);
        assert_eq!(did_you_mean("x", known), "");
    }
}
