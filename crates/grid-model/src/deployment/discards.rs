//! Which stored states an operator has given up.

/// The paths in a descriptor's `discard`.
#[derive(Clone, Default)]
#[doc(hidden)]
pub struct Discards(pub(super) Vec<String>);

impl Discards {
    /// Whether it lists this state or subsystem, or a system around it. `/count` stands for all its key groups.
    pub fn covers(&self, path: &str) -> bool {
        self.0.iter().any(|listed| {
            let mut names = path.split('/');
            listed.trim_end_matches('/').split('/').all(|listed| {
                names.next().is_some_and(|name| name == listed || name.split_once('@').is_some_and(|it| it.0 == listed))
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_covers_what_is_in_it_and_nothing_beside_it() {
        let covers = |listed: &str| Discards(vec![listed.into()]).covers("/count@1of4/seen");
        assert!(["/", "/count", "/count/", "/count/seen", "/count@1of4", "/count@1of4/seen"].into_iter().all(covers));
        assert!(!["/coun", "count", "/count/see", "/count@2of4", "/count/seen/more"].into_iter().any(covers));
    }
}
