//! Where metrics are sent.

use quorate_base::schema::Shape::{Bool, Duration, Text};
use quorate_base::schema::TEXTS;

use super::Treatment::{NoEffect, Refused, Served, WarnedThat};
use super::{Key, key};

const CIRCONUS: &str = "metrics are not sent to Circonus";
const CIRCONUS_DETAIL: &str = "it needs circonus_api_token or circonus_submission_url, which are refused";

pub(super) static KEYS: &[Key] = &[
    key("telemetry.circonus_api_app", Text, WarnedThat(CIRCONUS_DETAIL)),
    key("telemetry.circonus_api_token", Text, Refused(CIRCONUS)),
    key("telemetry.circonus_api_url", Text, WarnedThat(CIRCONUS_DETAIL)),
    key("telemetry.circonus_broker_id", Text, WarnedThat(CIRCONUS_DETAIL)),
    key("telemetry.circonus_broker_select_tag", Text, WarnedThat(CIRCONUS_DETAIL)),
    key("telemetry.circonus_check_display_name", Text, WarnedThat(CIRCONUS_DETAIL)),
    key("telemetry.circonus_check_force_metric_activation", Text, WarnedThat(CIRCONUS_DETAIL)),
    key("telemetry.circonus_check_id", Text, WarnedThat(CIRCONUS_DETAIL)),
    key("telemetry.circonus_check_instance_id", Text, WarnedThat(CIRCONUS_DETAIL)),
    key("telemetry.circonus_check_search_tag", Text, WarnedThat(CIRCONUS_DETAIL)),
    key("telemetry.circonus_check_tags", Text, WarnedThat(CIRCONUS_DETAIL)),
    key("telemetry.circonus_submission_interval", Text, WarnedThat(CIRCONUS_DETAIL)),
    key("telemetry.circonus_submission_url", Text, Refused(CIRCONUS)),
    key("telemetry.disable_hostname", Bool, Served),
    key("telemetry.dogstatsd_addr", Text, Served),
    key("telemetry.dogstatsd_tags", TEXTS, Served),
    key("telemetry.filter_default", Bool, Served),
    key("telemetry.metrics_prefix", Text, Served),
    key("telemetry.prefix_filter", TEXTS, Served),
    key(
        "telemetry.prometheus_retention_time",
        Duration,
        NoEffect("metrics are always available in Prometheus's format, to those who may read them in JSON"),
    ),
    key(
        "telemetry.retry_failed_connection",
        Bool,
        WarnedThat("metrics are sent over UDP, without a connection that could fail"),
    ),
    key("telemetry.statsd_address", Text, Served),
    key("telemetry.statsite_address", Text, Refused("metrics are not sent to statsite; use telemetry.statsd_address")),
];
