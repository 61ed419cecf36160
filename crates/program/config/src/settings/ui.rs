//! Whether the web UI is served, where, and from which files.

use std::collections::BTreeMap;
use std::path::PathBuf;

use super::Resolver;

/// The web UI.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UiSettings {
    /// Whether it is served; by default only in development, or with a directory.
    pub is_enabled: bool,
    /// Its path, which begins and ends with a slash; `/ui/` by default.
    pub content_path: String,
    /// Where its files are, if not in the binary.
    pub directory: Option<PathBuf>,
    /// Links to dashboards, by the kind of page. Each is an HTTP or HTTPS address.
    pub dashboard_url_templates: BTreeMap<String, String>,
}

impl Resolver<'_> {
    pub(super) fn ui(&self) -> UiSettings {
        let directory = self.text("ui_config.dir").filter(|path| !path.is_empty()).map(PathBuf::from);
        if directory.is_some() && self.is_on("ui_config.enabled") {
            self.warn("ui_config.enabled", "ui_config.dir is set too, so its files replace the built-in web UI");
        }
        UiSettings {
            is_enabled: directory.is_some() || self.flag("ui_config.enabled").unwrap_or(self.is_dev),
            content_path: self.content_path(),
            directory,
            dashboard_url_templates: self.dashboard_url_templates(),
        }
    }

    pub(super) fn content_path(&self) -> String {
        self.own_content_path().unwrap_or_else(|| "/ui/".to_owned())
    }

    fn own_content_path(&self) -> Option<String> {
        const PATH: &str = "ui_config.content_path";
        let text = self.text(PATH).filter(|text| !text.is_empty())?;
        let parts = Vec::from_iter(text.split('/').filter(|part| !part.is_empty()));
        let version = parts.first().and_then(|part| part.strip_prefix('v'));
        let problem = if !parts.iter().all(|part| is_name(part)) {
            "may contain only letters, digits, -, _ and /"
        } else if version.is_some_and(|number| number.parse::<u64>().is_ok()) {
            "is reserved for the API"
        } else {
            return Some(parts.iter().fold("/".to_owned(), |path, part| path + part + "/"));
        };
        self.report(PATH, format_args!("{text:?} {problem}"));
        None
    }

    fn dashboard_url_templates(&self) -> BTreeMap<String, String> {
        const PATH: &str = "ui_config.dashboard_url_templates";
        let mut checked = BTreeMap::new();
        for (name, url) in self.entry(PATH).and_then(|entry| entry.value.as_object()).into_iter().flatten() {
            let url = url.as_str().unwrap_or_default();
            if !is_name(name) || name.contains(char::is_uppercase) {
                self.report(PATH, format_args!("{name:?}: use only lower-case letters, digits, - and _"));
            } else if !is_web_address(url) {
                self.report(PATH, format_args!("{name:?}: {url:?} is not an http or https URL"));
            } else {
                checked.insert(name.clone(), url.to_owned());
            }
        }
        checked
    }
}

fn is_name(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
}

/// The host can't have a placeholder, so whoever names a service can't choose where its link leads.
fn is_web_address(url: &str) -> bool {
    let Some((scheme, rest)) = url.split_once("://") else { return false };
    let host = rest.split(['/', '?', '#']).next().unwrap_or_default();
    matches!(&*scheme.to_ascii_lowercase(), "http" | "https") && !host.is_empty() && !host.contains(['{', '}', ' '])
}
