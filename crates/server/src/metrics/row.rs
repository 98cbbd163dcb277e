//! The types for one row of the table of metrics: its name, help text and labels, and the samples that it yields.

use super::sources::Sources;
use kunci_replica::measures::Histogram;
use prometheus::proto::{self, MetricFamily, MetricType};

/// One metric, with a sample for each value of its labels.
pub(super) struct Row {
    pub(super) name: &'static str,
    pub(super) kind: MetricKind,
    pub(super) labels: &'static [Label],
    /// The help text, in Markdown.
    pub(super) meaning: &'static str,
    pub(super) read: fn(&Sources<'_>, &mut Samples),
}

/// How a number changes over time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MetricKind {
    /// It only grows, from 0 at the process's start.
    Counter,
    /// It goes up and down.
    Gauge,
    /// It counts values by size.
    Histogram,
}

/// A label, which distinguishes numbers with the same name.
pub(super) struct Label {
    pub(super) name: &'static str,
    /// The label's possible values, in Markdown; empty where `docs/metrics.md` explains them in its text.
    pub(super) values: &'static str,
}

/// The metrics under one heading of `docs/metrics.md`.
pub(super) struct Section {
    pub(super) title: &'static str,
    pub(super) rows: &'static [Row],
    /// What the page says below the table.
    pub(super) below: &'static str,
}

/// A label with these values.
pub(super) const fn label(name: &'static str, values: &'static str) -> Label {
    Label { name, values }
}

impl Row {
    pub(super) const fn counter(
        name: &'static str,
        labels: &'static [Label],
        meaning: &'static str,
        read: fn(&Sources<'_>, &mut Samples),
    ) -> Self {
        Self { name, kind: MetricKind::Counter, labels, meaning, read }
    }

    pub(super) const fn gauge(
        name: &'static str,
        labels: &'static [Label],
        meaning: &'static str,
        read: fn(&Sources<'_>, &mut Samples),
    ) -> Self {
        Self { name, kind: MetricKind::Gauge, labels, meaning, read }
    }

    pub(super) const fn histogram(
        name: &'static str,
        labels: &'static [Label],
        meaning: &'static str,
        read: fn(&Sources<'_>, &mut Samples),
    ) -> Self {
        Self { name, kind: MetricKind::Histogram, labels, meaning, read }
    }

    /// The metric's family of samples; `None` when there are none.
    pub(super) fn family(&self, sources: &Sources<'_>) -> Option<MetricFamily> {
        let mut samples = Samples { kind: self.kind, of: Vec::new() };
        (self.read)(sources, &mut samples);
        if samples.of.is_empty() {
            return None;
        }
        let mut family = MetricFamily::default();
        family.set_name(self.name.to_owned());
        family.set_help(self.meaning.to_owned());
        family.set_field_type(match self.kind {
            MetricKind::Counter => MetricType::COUNTER,
            MetricKind::Gauge => MetricType::GAUGE,
            MetricKind::Histogram => MetricType::HISTOGRAM,
        });
        family.set_metric(samples.of);
        Some(family)
    }
}

/// The samples of one row.
pub(super) struct Samples {
    kind: MetricKind,
    of: Vec<proto::Metric>,
}

/// The unit in which a value is recorded, which decides how it is converted for display.
#[derive(Clone, Copy, Debug)]
pub(super) enum Unit {
    /// Microseconds, shown as seconds.
    Micros,
    /// Milliseconds, shown as seconds.
    Millis,
    /// Shown as they are.
    One,
}

impl Unit {
    /// Converts a value in this unit to the one that is shown.
    pub(super) fn shown(self, value: u64) -> f64 {
        let parts = match self {
            Self::Micros => 1_000_000.0,
            Self::Millis => 1_000.0,
            Self::One => 1.0,
        };
        number(value) / parts
    }
}

impl Samples {
    /// Adds the only sample.
    pub(super) fn one(&mut self, value: u64) {
        self.labelled(&[], number(value));
    }

    /// Adds the only sample, converted from a unit.
    pub(super) fn one_in(&mut self, unit: Unit, value: u64) {
        self.labelled(&[], unit.shown(value));
    }

    /// Adds the only sample: 1 for true, 0 for false.
    pub(super) fn add_flag(&mut self, is_so: bool) {
        self.one(is_so.into());
    }

    /// Adds a sample with these labels.
    pub(super) fn under(&mut self, labels: &[(&str, &str)], value: u64) {
        self.labelled(labels, number(value));
    }

    /// Adds a floating-point sample with these labels.
    pub(super) fn labelled(&mut self, labels: &[(&str, &str)], value: f64) {
        let mut metric = metric(labels);
        match self.kind {
            MetricKind::Counter => {
                let mut counter = proto::Counter::default();
                counter.set_value(value);
                metric.set_counter(counter);
            }
            MetricKind::Gauge | MetricKind::Histogram => {
                let mut gauge = proto::Gauge::default();
                gauge.set_value(value);
                metric.set_gauge(gauge);
            }
        }
        self.of.push(metric);
    }

    /// Adds a histogram with these labels.
    pub(super) fn spread(&mut self, labels: &[(&str, &str)], unit: Unit, histogram: &Histogram) {
        let mut shown = proto::Histogram::default();
        let mut total = 0;
        let buckets = histogram.up_to().map(|(bound, count)| {
            total = count;
            let mut bucket = proto::Bucket::default();
            bucket.set_upper_bound(unit.shown(bound));
            bucket.set_cumulative_count(count);
            bucket
        });
        shown.set_bucket(buckets.collect());
        shown.set_sample_count(total + histogram.beyond());
        shown.set_sample_sum(unit.shown(histogram.sum()));
        let mut metric = metric(labels);
        metric.set_histogram(shown);
        self.of.push(metric);
    }
}

fn metric(labels: &[(&str, &str)]) -> proto::Metric {
    let pairs = labels.iter().map(|(name, value)| {
        let mut pair = proto::LabelPair::default();
        pair.set_name((*name).to_owned());
        pair.set_value((*value).to_owned());
        pair
    });
    proto::Metric::from_label(pairs.collect())
}

/// Converts to the floating-point numbers of Prometheus' format, which are exact up to 2^53.
#[expect(clippy::as_conversions, reason = "Prometheus knows floating point only")]
fn number(value: u64) -> f64 {
    value as f64
}
