//! Keeps the module for browsers small.

/// Like `collect`, which for a `BTreeMap` or a `BTreeSet` adds a sorting algorithm for each type.
pub fn inserted<T, C: Default + Extend<T>>(items: impl IntoIterator<Item = T>) -> C {
    let mut all = C::default();
    all.extend(items);
    all
}
