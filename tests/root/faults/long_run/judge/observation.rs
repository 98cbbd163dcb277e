//! One report of a client.

/// A token or a value that a client saw, and the time in which it did.
pub(super) struct Observation {
    client: String,
    pub(super) value: u64,
    pub(super) from_ns: u64,
    pub(super) until_ns: u64,
}

impl Observation {
    /// Also returns the report's kind, and the name of its lock or counter.
    pub(super) fn parse<'a>(client: &str, report: &'a str) -> Option<(&'a str, String, Self)> {
        let [kind, name, value, from, until] = report.split(' ').collect::<Vec<_>>().try_into().ok()?;
        let name = if name.contains('/') { name.to_owned() } else { format!("soak/{name}") };
        let (value, from_ns, until_ns) = (value.parse().ok()?, from.parse().ok()?, until.parse().ok()?);
        (from_ns <= until_ns)
            .then(|| (kind, name, Self { client: client.to_owned(), value, from_ns, until_ns }))
    }

    pub(super) fn includes(&self, at_ns: u64) -> bool {
        (self.from_ns..=self.until_ns).contains(&at_ns)
    }
}

impl std::fmt::Display for Observation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} had {} from {} until {}", self.client, self.value, self.from_ns, self.until_ns)
    }
}
