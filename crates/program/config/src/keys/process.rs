//! The process: its HTTP interface, its logs, its signals and its web pages.

use quorate_base::schema::Shape::{Bool, Duration, Int, List, Record, Text};
use quorate_base::schema::{TEXT_MAP, TEXTS};

use super::Treatment::{NoEffect, Renamed, Served, WarnedThat};
use super::{CURRENT, Key, blocks, key};

const MESH_VIEW: &str = "these metrics are for a view of the mesh, which the web UI does not have";

pub(super) static KEYS: &[Key] = &[
    key("addresses.http", Text, Served),
    key("addresses.https", Text, Served),
    key("enable_syslog", Bool, Served),
    key("http_config.allow_write_http_from", TEXTS, Served),
    // Our own.
    key("http_config.allowed_origins", TEXTS, Served),
    key("http_config.block_endpoints", TEXTS, Served),
    key("http_config.max_header_bytes", Int, Served),
    key("http_config.response_headers", TEXT_MAP, Served),
    key("http_config.use_cache", Bool, NoEffect(CURRENT)),
    key("leave_on_terminate", Bool, Served),
    key("log_file", Text, Served),
    key("log_json", Bool, Served),
    key("log_level", Text, Served),
    key("log_rotate_bytes", Int, Served),
    key("log_rotate_duration", Duration, Served),
    key("log_rotate_max_files", Int, Served),
    key("pid_file", Text, Served),
    key("skip_leave_on_interrupt", Bool, Served),
    key("syslog_facility", Text, Served),
    key("ui", Bool, Renamed("ui_config.enabled")),
    key("ui_config.content_path", Text, Served),
    key("ui_config.dashboard_url_templates", TEXT_MAP, Served),
    key("ui_config.dir", Text, Served),
    key("ui_config.enabled", Bool, Served),
    key("ui_config.metrics_provider", Text, WarnedThat(MESH_VIEW)),
    key("ui_config.metrics_provider_files", TEXTS, WarnedThat(MESH_VIEW)),
    key("ui_config.metrics_provider_options_json", Text, WarnedThat(MESH_VIEW)),
    key("ui_config.metrics_proxy.add_headers", List(&Record(blocks::ADDED_HEADER)), WarnedThat(MESH_VIEW)),
    key("ui_config.metrics_proxy.base_url", Text, WarnedThat(MESH_VIEW)),
    key("ui_config.metrics_proxy.path_allowlist", TEXTS, WarnedThat(MESH_VIEW)),
    key("ui_content_path", Text, Renamed("ui_config.content_path")),
    key("ui_dir", Text, Renamed("ui_config.dir")),
    key("unix_sockets.group", Text, Served),
    key("unix_sockets.mode", Text, Served),
    key("unix_sockets.user", Text, Served),
];
