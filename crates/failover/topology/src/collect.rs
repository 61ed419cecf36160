//! Builds small maps and sets without sorting.

/// Like `collect`, but inserts the items one by one. For a B-tree, `collect` compiles a whole sort at each call site.
pub(crate) fn by_insertion<C: Default + Extend<T>, T>(items: impl Iterator<Item = T>) -> C {
    let mut all = C::default();
    all.extend(items);
    all
}
