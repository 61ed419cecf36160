//! A database server's program and release.

use serde::{Deserialize, Serialize};

/// The family of a server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Flavor {
    /// Oracle's and Percona's.
    #[default]
    Mysql,
    /// MariaDB.
    Mariadb,
}

/// A server's release.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Version {
    pub flavor: Flavor,
    /// Major, minor and patch number.
    pub number: (u16, u16, u16),
    /// `version`, as the server gives it.
    pub text: String,
    pub comment: String,
}

impl Version {
    /// Reads `version`. Numbers that can't be read are 0.
    pub fn parse(text: &str, comment: &str) -> Self {
        let mut numbers = text.split(|it: char| !it.is_ascii_digit()).map(|number| number.parse().unwrap_or(0));
        let mut next = || numbers.next().unwrap_or(0);
        let flavor = if text.contains("MariaDB") { Flavor::Mariadb } else { Flavor::Mysql };
        Self { flavor, number: (next(), next(), next()), text: text.to_owned(), comment: comment.to_owned() }
    }

    /// The series, such as 8.0 or 10.11. A server can't replicate from a newer one.
    pub fn series(&self) -> (u16, u16) {
        (self.number.0, self.number.1)
    }
}
