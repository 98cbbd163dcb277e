//! Finds numbers and histograms in a node's `/metrics`.

use prometheus_parse::Value;
use std::collections::BTreeMap;

/// The most series that are read: more than a node has.
const SERIES_MAX: usize = 20_000;

#[derive(Clone, Debug, PartialEq)]
struct Series {
    labels: prometheus_parse::Labels,
    value: f64,
}

/// The series of one node at one time.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Scrape {
    by_name: BTreeMap<String, Vec<Series>>,
}

/// Selects the series that have all of these labels.
pub(crate) type Labels<'a> = &'a [(&'a str, &'a str)];

impl Scrape {
    /// Reads the text, and skips lines that it doesn't understand.
    pub(crate) fn read(text: &str) -> Self {
        // Without the comments that give the types, each line is a series of its own, the buckets of a histogram too.
        let lines = text.lines().take(SERIES_MAX).filter(|line| !line.starts_with('#'));
        let parsed = prometheus_parse::Scrape::parse(lines.map(|line| Ok(line.to_owned())));
        let mut scrape = Self::default();
        for sample in parsed.into_iter().flat_map(|parsed| parsed.samples) {
            if let Value::Untyped(value) = sample.value
                && !value.is_nan()
            {
                scrape
                    .by_name
                    .entry(sample.metric)
                    .or_default()
                    .push(Series { labels: sample.labels, value });
            }
        }
        scrape
    }

    /// The sum of the series of this name with these labels; `None` if there are none.
    pub(crate) fn sum(&self, name: &str, labels: Labels<'_>) -> Option<f64> {
        let found = self.of(name, labels).map(|series| series.value);
        found.fold(None, |sum, value| Some(sum.unwrap_or(0.0) + value))
    }

    /// The buckets of a histogram, as upper bound and cumulative count, smallest bound first. The counts of several
    /// series are added up.
    pub(crate) fn buckets(&self, name: &str, labels: Labels<'_>) -> Vec<(f64, f64)> {
        let mut buckets: Vec<(f64, f64)> = Vec::new();
        for series in self.of(&format!("{name}_bucket"), labels) {
            let Some(bound) = series.labels.get("le").and_then(|bound| bound.parse::<f64>().ok()) else {
                continue;
            };
            match buckets.iter_mut().find(|(other, _)| *other == bound) {
                Some((_, count)) => *count += series.value,
                None => buckets.push((bound, series.value)),
            }
        }
        buckets.sort_by(|one, other| one.0.total_cmp(&other.0));
        buckets
    }

    fn of(&self, name: &str, labels: Labels<'_>) -> impl Iterator<Item = &Series> {
        let all = self.by_name.get(name).map(Vec::as_slice).unwrap_or_default();
        all.iter()
            .filter(move |series| labels.iter().all(|(label, value)| series.labels.get(label) == Some(value)))
    }
}

/// The quantile of a histogram in ms, interpolated within a bucket as Prometheus does it; `None` if it is empty.
pub(crate) fn quantile_ms(part: f64, buckets: &[(f64, f64)]) -> Option<f64> {
    let total = buckets.last()?.1;
    if total <= 0.0 {
        return None;
    }
    let wanted = part * total;
    let (mut below, mut counted) = (0.0, 0.0);
    for (bound, count) in buckets {
        if *count >= wanted {
            let within = if *count > counted { (wanted - counted) / (count - counted) } else { 1.0 };
            let value = if bound.is_finite() { below + (bound - below) * within } else { below };
            return Some(value * 1_000.0);
        }
        (below, counted) = (*bound, *count);
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "\
# HELP kunci_held_leases Leases that are current.
# TYPE kunci_held_leases gauge
kunci_held_leases 3
kunci_refusals_total{code=\"held\"} 4
kunci_refusals_total{code=\"a\\\"},b\"} 5 1700000000
# TYPE kunci_x_seconds histogram
kunci_x_seconds_bucket{outcome=\"granted\",le=\"0.01\"} 1
kunci_x_seconds_bucket{outcome=\"granted\",le=\"+Inf\"} 2
kunci_x_seconds_bucket{outcome=\"refused\",le=\"0.01\"} 10
kunci_x_seconds_bucket{outcome=\"refused\",le=\"+Inf\"} 10
nonsense{ 4
kunci_nothing NaN
";

    #[test]
    fn numbers_are_found_by_name_and_labels() {
        let scrape = Scrape::read(TEXT);
        assert_eq!(scrape.sum("kunci_held_leases", &[]), Some(3.0));
        assert_eq!(scrape.sum("kunci_refusals_total", &[]), Some(9.0));
        assert_eq!(scrape.sum("kunci_refusals_total", &[("code", "a\"},b")]), Some(5.0));
        for name in ["kunci_nothing", "nonsense", "kunci_gone"] {
            assert_eq!(scrape.sum(name, &[]), None, "{name}");
        }
    }

    #[test]
    fn no_more_series_are_read_than_a_node_has() {
        let text: String = (0..=SERIES_MAX).map(|number| format!("n{{of=\"{number}\"}} 1\n")).collect();
        assert_eq!(Scrape::read(&text).sum("n", &[]), Some(SERIES_MAX as f64));
    }

    #[test]
    fn histograms_of_several_series_are_added_up() {
        let scrape = Scrape::read(TEXT);
        assert_eq!(scrape.buckets("kunci_x_seconds", &[]), [(0.01, 11.0), (f64::INFINITY, 12.0)]);
        let granted = scrape.buckets("kunci_x_seconds", &[("outcome", "granted")]);
        assert_eq!(granted, [(0.01, 1.0), (f64::INFINITY, 2.0)]);
    }

    #[test]
    fn a_quantile_lies_within_its_bucket() {
        let buckets = [(0.001, 0.0), (0.01, 50.0), (0.1, 100.0), (f64::INFINITY, 100.0)];
        assert_eq!(quantile_ms(0.5, &buckets).map(f64::round), Some(10.0));
        assert_eq!(quantile_ms(0.75, &buckets).map(f64::round), Some(55.0));
        assert_eq!(quantile_ms(0.5, &[(0.1, 0.0), (f64::INFINITY, 4.0)]).map(f64::round), Some(100.0));
        assert_eq!(quantile_ms(0.5, &[(0.1, 0.0)]), None);
        assert_eq!(quantile_ms(0.5, &[]), None);
    }
}
