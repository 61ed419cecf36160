//! Writes Prometheus's text format, version 0.0.4.

use std::fmt::Display;

use quorate_prometheus::Page;

/// A page of metrics in [Prometheus's text format](https://prometheus.io/docs/instrumenting/exposition_formats/).
///
/// Each call writes one metric with all its series, so use each name once. Names of metrics and labels are written as
/// they are: keep to letters, digits and `_`. The value of a label may be any text. A value is an integer or a float.
///
/// ```
/// use quorate_actor::PrometheusText;
///
/// let mut text = PrometheusText::new("shop_");
/// text.gauge("load", 0.5);
/// text.counters("orders_total", ["country", "item"], [(["nz", "12\" pizza"], 3)]);
/// assert_eq!(
///     text.finish(),
///     r#"# TYPE shop_load gauge
/// shop_load 0.5
/// ## TYPE shop_orders_total counter
/// shop_orders_total{country="nz",item="12\" pizza"} 3
/// "#
/// );
/// ```
#[derive(Clone, Debug)]
pub struct PrometheusText {
    prefix: &'static str,
    page: Page,
}

impl PrometheusText {
    /// The `Content-Type` to serve it with.
    pub const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

    /// An empty page. The name of each metric will begin with `prefix`.
    pub fn new(prefix: &'static str) -> Self {
        Self { prefix, page: Page::default() }
    }

    /// Writes a number that only grows. By convention, its name ends in `_total`.
    pub fn counter(&mut self, name: &str, value: impl Display) {
        self.counters(name, [], [([""; 0], value)]);
    }

    /// Writes a number that goes up and down.
    pub fn gauge(&mut self, name: &str, value: impl Display) {
        self.gauges(name, [], [([""; 0], value)]);
    }

    /// Writes a counter with labels. Each series has a value for each label, and a number.
    pub fn counters<const N: usize>(
        &mut self,
        name: &str,
        labels: [&str; N],
        series: impl IntoIterator<Item = ([impl AsRef<str>; N], impl Display)>,
    ) {
        self.write("counter", name, labels, series);
    }

    /// Writes a gauge with labels. Each series has a value for each label, and a number.
    pub fn gauges<const N: usize>(
        &mut self,
        name: &str,
        labels: [&str; N],
        series: impl IntoIterator<Item = ([impl AsRef<str>; N], impl Display)>,
    ) {
        self.write("gauge", name, labels, series);
    }

    /// The page. Pages with different names can be joined.
    pub fn finish(self) -> String {
        self.page.finish()
    }

    fn write<const N: usize>(
        &mut self,
        kind: &str,
        name: &str,
        labels: [&str; N],
        series: impl IntoIterator<Item = ([impl AsRef<str>; N], impl Display)>,
    ) {
        let name = format!("{}{name}", self.prefix);
        self.page.begin(&name, kind);
        for (values, number) in series {
            self.page.sample(&name, labels.into_iter().zip(values.iter().map(AsRef::as_ref)), number);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::PrometheusText;

    #[test]
    fn no_value_of_a_label_breaks_out_of_its_line() {
        let mut text = PrometheusText::new("a_");
        text.gauges("b", ["c", "d"], [(["\\\"\n", ""], 1), (["x", "y"], 2)]);
        text.counter("e_total", 3);
        let lines = [
            "# TYPE a_b gauge",
            r#"a_b{c="\\\"\n",d=""} 1"#,
            r#"a_b{c="x",d="y"} 2"#,
            "# TYPE a_e_total counter",
            "a_e_total 3\n",
        ];
        assert_eq!(text.finish(), lines.join("\n"));
    }
}
