//! The parameters of a request.

/// How many rows a page has, unless the request says otherwise.
const LIMIT_DEFAULT: usize = 100;

/// The most rows of a page, which is built in memory.
const LIMIT_MAX: usize = 1_000;

pub(super) struct Query {
    pub(super) kind: Option<String>,
    pub(super) after: Option<String>,
    pub(super) limit: usize,
}

impl Query {
    /// Reads what follows the `?`. A parameter that the page does not know is an error.
    pub(super) fn read(text: &str, known: &[&str]) -> Result<Self, String> {
        let mut query = Self { kind: None, after: None, limit: LIMIT_DEFAULT };
        for (name, value) in form_urlencoded::parse(text.as_bytes()) {
            match known.iter().find(|known| **known == name) {
                Some(&"kind") => query.kind = Some(value.into_owned()),
                Some(&"after") => query.after = Some(value.into_owned()),
                Some(&"limit") => {
                    let limit = value.parse().ok().filter(|limit| (1..=LIMIT_MAX).contains(limit));
                    query.limit =
                        limit.ok_or_else(|| format!("limit is {value}, but must be from 1 to {LIMIT_MAX}"))?;
                }
                _ => return Err(format!("unknown parameter {name}; this page takes {known:?}")),
            }
        }
        Ok(query)
    }
}
