//! Suggests the known name that is closest to a mistyped one.

/// The largest edit distance that still counts as a typo.
const DIFFERENCES_MAX: usize = 3;

/// The name in `known` that `found` is most like, if any is like it.
pub fn nearest<'a>(found: &str, known: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    // People often spell a key in the file like its flag, with hyphens.
    let found = found.replace('-', "_").to_lowercase();
    let near = known.map(|name| (strsim::levenshtein(&found, name), name));
    let near = near.filter(|(differences, name)| *differences <= DIFFERENCES_MAX.min(name.len() / 2));
    near.min().map(|(_, name)| name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mistyped_name_is_recognised_and_a_strange_one_is_not() {
        let known = ["data", "http", "log_format"];
        let nearest = |found| nearest(found, known.into_iter());

        assert_eq!(nearest("htpp"), Some("http"));
        assert_eq!(nearest("log-format"), Some("log_format"));
        assert_eq!(nearest("Data"), Some("data"));
        assert_eq!(nearest("database_url"), None);
        assert_eq!(nearest("x"), None);
    }
}
