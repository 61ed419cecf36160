//! Names of keys that are put together from parts.

/// A key without empty parts, `.` and `..`, as servers clean it in the path of a URL.
pub fn cleaned(key: &str) -> String {
    let mut parts = Vec::new();
    for part in key.split('/') {
        match part {
            "" | "." => {}
            ".." => drop(parts.pop()),
            _ => parts.push(part),
        }
    }
    parts.join("/")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_cleaned_like_a_path() {
        for (typed, clean) in [("p", "p"), ("/p/sl/", "p/sl"), ("", ""), ("//", ""), ("a//b/./c/../d", "a/b/d")] {
            assert_eq!(cleaned(typed), clean, "{typed}");
        }
    }
}
